//! The asker's end of a call, which goes on over a new stream if one breaks.
//! specs/protocol/sharing.md §2.

use super::exchange::{Fault, Output};
use super::live::Live;
use crate::Host;
use crate::message::{Call, FRAMING, RESUME_WITHIN, Request};
use pocketmesh_io::Framed;
use pocketmesh_types::PeerId;
use pocketmesh_wire::{Signed, task_receipt::Claim};
use std::{io, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// A stream on a connection that has died unnoticed must not use up the time to resume.
const REOPEN_WITHIN: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_secs(1);

/// The holder of a call.
pub struct Callee<'a> {
    pub host: &'a dyn Host,
    pub peer: PeerId,
    /// Whether no other holder could answer instead.
    pub is_only_one: bool,
}

/// Dropping it tells the holder to stop, and to forget the call.
struct Open(Option<Framed>);

impl Callee<'_> {
    pub async fn call(
        &self,
        mut stream: Framed,
        call: Call,
        input: &str,
        live: &Live,
    ) -> Result<(Signed<Claim>, Vec<u8>), Fault> {
        stream.send(&Request::Call(call)).await?;
        stream.write(input.as_bytes()).await?;
        let mut open = Open(Some(stream));
        let mut output = Output::after(input);
        loop {
            let fault = match output.receive(open.stream(), live).await {
                Ok(claim) => return Ok((claim, output.into_bytes())),
                Err(fault) => fault,
            };
            // Until a token is shown, another holder can begin anew without a wait.
            let is_worth_waiting = self.is_only_one || live.has_shown();
            let Some(request) = output.resumption() else {
                return Err(fault);
            };
            if fault != Fault::Lost || !is_worth_waiting {
                return Err(fault);
            }
            tracing::debug!(holder = %self.peer, "lost an answer's stream; resuming it");
            // The old stream goes without a last byte, which would end the call.
            *open.stream() = self.reopen(&request, output.heard()).await?;
        }
    }

    async fn reopen(&self, request: &Request, heard: Instant) -> Result<Framed, Fault> {
        let attempt = async || {
            let mut stream = Framed::new(self.host.open(self.peer).await?, FRAMING);
            stream.send(request).await?;
            io::Result::Ok(stream)
        };
        while heard.elapsed() < RESUME_WITHIN {
            sleep(PAUSE).await;
            match timeout(REOPEN_WITHIN, attempt())
                .await
                .map(|it| it.map_err(Fault::from))
            {
                Ok(Err(Fault::Lost)) | Err(_) => {}
                Ok(opened) => return opened,
            }
        }
        Err(Fault::Lost)
    }
}

impl Open {
    fn stream(&mut self) -> &mut Framed {
        self.0.as_mut().expect("only dropping takes it")
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        if let Some(mut stream) = self.0.take() {
            pocketmesh_io::spawn(async move {
                stream.write(&[0]).await?;
                stream.close().await
            });
        }
    }
}
