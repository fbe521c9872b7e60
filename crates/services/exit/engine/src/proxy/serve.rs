//! Accepts the connections of local programs, and serves each to its end.

use super::{
    Mode, Proxy, Socket,
    handshake::{self, Greeted},
    linger, plain_http,
};
use crate::request::Target;
use pocketmesh_io::Listener;
use std::sync::Arc;
use tokio::{
    io::BufReader,
    net::{TcpListener, TcpStream},
};

/// More than an exit allows, so that a program gets the refusal and does not hang. QUIC has 256
/// streams, and the mesh needs some.
const CONNECTIONS_MAX: usize = 220;

/// A connection that is reset when it is dropped before its end, so that its program sees an error.
struct Local {
    socket: Socket,
    is_complete: bool,
}

impl Drop for Local {
    fn drop(&mut self) {
        if !self.is_complete {
            // The connection may be gone.
            let _ = self.socket.get_ref().set_zero_linger();
        }
    }
}

impl Proxy {
    /// Serves until it is dropped.
    pub async fn run(self: Arc<Self>, listener: TcpListener) {
        let mut listener = Listener::new(listener, CONNECTIONS_MAX);
        loop {
            let (socket, _) = listener.accept().await;
            listener.spawn(Arc::clone(&self).serve(socket));
        }
    }

    async fn serve(self: Arc<Self>, socket: TcpStream) -> Option<()> {
        let _counted = self.connections.guard();
        let mut socket = BufReader::with_capacity(1024, socket);
        let greeted = match &self.mode {
            Mode::Internet { password } => {
                Some(handshake::greet(&self, &mut socket, password.as_deref()).await?)
            }
            Mode::Forward(name) => {
                let opened = self.connect(Target::Exposed(name.clone())).await;
                opened.ok().map(Greeted::from)
            }
        };
        let mut local = Local {
            socket,
            is_complete: false,
        };
        let Greeted { opened, request } = greeted?;
        let ending = match request {
            None => self.carry(&mut local.socket, opened).await,
            Some(request) => plain_http::forward(request, &self, &mut local.socket, opened)
                .await
                .ok()?,
        };
        local.is_complete = ending.is_complete;
        if ending.has_answer {
            linger(&mut local.socket).await;
        }
        Some(())
    }
}
