//! Answers the request with which a client opens a stream.

use super::{
    Exit,
    connection::{Connection, conclude, refuse},
    sessions::{Command, Session},
};
use crate::{
    Client, Refusal,
    request::{self, Request, Target},
};
use pocketmesh_io::{BoxStream, STALL_TIMEOUT};
use pocketmesh_types::{PeerId, PerGib};
use std::io;
use tokio::time::timeout;

impl Exit {
    /// Answers the one request of a stream.
    pub async fn serve(&self, from: PeerId, mut stream: BoxStream) -> io::Result<()> {
        let request = timeout(STALL_TIMEOUT, request::receive(&mut stream)).await??;
        let client = self
            .host
            .client(from)
            .await
            .ok_or(io::ErrorKind::Interrupted)?;
        match request {
            Request::Terms(exposed) => {
                let answer = self.policy.borrow().terms(&client, exposed);
                conclude(stream, answer).await
            }
            Request::Open {
                id,
                target,
                price_max,
            } => {
                let opened = self.sessions.open(from, id);
                let mut session = opened.ok_or(io::ErrorKind::AlreadyExists)?;
                self.connect(client, target, price_max, stream, &mut session)
                    .await
            }
            Request::Resume { id, received } => match self.sessions.reach(from, id).await {
                Some(tunnel) => {
                    tunnel.send(Command::Resume { stream, received });
                    Ok(())
                }
                None => Err(refuse(stream, Refusal::Gone).await),
            },
        }
    }

    async fn connect(
        &self,
        client: Client,
        target: Target,
        price_max: PerGib,
        stream: BoxStream,
        session: &mut Session<'_>,
    ) -> io::Result<()> {
        let mut admitted = Connection::admit(self, client, target.clone(), price_max);
        // A client that was killed never resumes its tunnels. They must not lock it out.
        if matches!(admitted, Err(Refusal::Connections)) && self.sessions.evict(client.peer).await {
            admitted = Connection::admit(self, client, target, price_max);
        }
        match admitted {
            Ok((connection, route)) => connection.run(route, stream, session).await,
            Err(refusal) => Err(refuse(stream, refusal).await),
        }
    }
}
