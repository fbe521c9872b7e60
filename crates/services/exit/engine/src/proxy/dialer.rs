//! The requests of a client: for the terms, for a tunnel, and for its next stream.

use crate::{
    Host, Refusal, Terms,
    request::{self, Request, Target, TunnelId},
    tunnel::{Memory, RESUME_WITHIN, Tunnel},
};
use pocketmesh_io::BoxStream;
use pocketmesh_types::{PeerId, PerGib};
use serde::{Serialize, de::DeserializeOwned};
use std::{io, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

/// A hang-up may be a lost connection, so a client asks this often for a tunnel.
const OPEN_ATTEMPTS: usize = 3;
/// An exit that hangs up on this many resumptions in a row has denied us.
const HANG_UPS_MAX: usize = 6;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The exit's answer, and the stream on which it came.
pub type Answer<T> = Result<(T, BoxStream), Refusal>;

/// Why a request has no answer.
enum Unanswered {
    Unreachable,
    HungUp,
}

pub struct Opened {
    pub tunnel: Tunnel,
    pub id: TunnelId,
    pub target: Target,
}

/// Opens and resumes the tunnels to one exit.
pub struct Dialer {
    host: Arc<dyn Host>,
    exit: PeerId,
    memory: Memory,
}

impl Dialer {
    pub fn new(host: Arc<dyn Host>, exit: PeerId) -> Self {
        Self {
            host,
            exit,
            memory: Memory::default(),
        }
    }

    pub async fn open(&self, target: &Target, price_max: PerGib) -> Result<Opened, Refusal> {
        for _ in 0..OPEN_ATTEMPTS {
            let id = TunnelId(getrandom::u64().expect("the system gives random numbers"));
            let request = Request::Open {
                id,
                target: target.clone(),
                price_max,
            };
            let answer = match call(&*self.host, self.exit, &request).await {
                Ok(answer) => answer,
                Err(Unanswered::HungUp) => continue,
                Err(Unanswered::Unreachable) => break,
            };
            let ((), stream) = answer?;
            return Ok(Opened {
                tunnel: Tunnel::new(stream, &self.memory),
                id,
                target: target.clone(),
            });
        }
        Err(Refusal::Lost)
    }

    /// Waits for the exit, and returns the number of segments that it has received.
    pub async fn resume(&self, id: TunnelId, received: u64) -> Answer<u64> {
        let request = Request::Resume { id, received };
        let attempts = async {
            let mut hang_ups = 0;
            while hang_ups < HANG_UPS_MAX {
                match call(&*self.host, self.exit, &request).await {
                    Ok(answer) => return answer,
                    Err(Unanswered::HungUp) => hang_ups += 1,
                    Err(Unanswered::Unreachable) => hang_ups = 0,
                }
                sleep(RETRY_PAUSE).await;
                self.host.returned(self.exit).await;
            }
            Err(Refusal::Gone)
        };
        timeout(RESUME_WITHIN, attempts)
            .await
            .unwrap_or(Err(Refusal::Lost))
    }
}

/// What a peer offers this one: for an exposed port, or else for the internet.
pub async fn ask_terms(
    host: &dyn Host,
    exit: PeerId,
    exposed: Option<String>,
) -> Result<Terms, Refusal> {
    let answer = call(host, exit, &Request::Terms(exposed)).await;
    let (terms, _) = answer.unwrap_or(Err(Refusal::Lost))?;
    Ok(terms)
}

async fn call<T: Serialize + DeserializeOwned>(
    host: &dyn Host,
    exit: PeerId,
    request: &Request,
) -> Result<Answer<T>, Unanswered> {
    let (error, unanswered) = match host.open(exit).await {
        Ok(stream) => match exchange(stream, request).await {
            Ok(answer) => return Ok(answer),
            Err(error) => (error, Unanswered::HungUp),
        },
        Err(error) => (error, Unanswered::Unreachable),
    };
    tracing::debug!(exit = %exit.short(), %error, "an exit gave no answer");
    match error.kind() {
        io::ErrorKind::PermissionDenied => Ok(Err(Refusal::Denied)),
        io::ErrorKind::TimedOut => Err(Unanswered::Unreachable),
        _ => Err(unanswered),
    }
}

async fn exchange<T: Serialize + DeserializeOwned>(
    mut stream: BoxStream,
    request: &Request,
) -> io::Result<Answer<T>> {
    request::send(&mut stream, request).await?;
    let answer: Result<T, Refusal> = request::receive(&mut stream).await?;
    Ok(answer.map(|answer| (answer, stream)))
}
