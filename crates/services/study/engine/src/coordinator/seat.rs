//! One holder's place in a round, which it keeps when its stream breaks.
//! specs/protocol/studies.md §3.

use super::Study;
use crate::{
    Host,
    link::{ABSENCE_MAX, Link, LinkError},
    message::{Call, Channel, STEP_TIMEOUT},
};
use parking_lot::Mutex;
use pocketmesh_io::Activity;
use pocketmesh_types::PeerId;
use serde::Serialize;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

const CONNECTION_POLL: Duration = Duration::from_secs(1);

/// Passes the new streams of holders to their seats.
#[derive(Default)]
pub struct Seats(Mutex<BTreeMap<PeerId, Inbox>>);

#[derive(Default)]
struct Inbox {
    /// The newest stream that asks to resume, and the bytes that its holder has.
    resumed: Option<(Channel, u64)>,
    arrived: Arc<Notify>,
}

impl Seats {
    /// Gives the channel back if the holder is in no round.
    pub fn resume(&self, holder: PeerId, channel: Channel, received: u64) -> Option<Channel> {
        let mut seats = self.0.lock();
        let Some(inbox) = seats.get_mut(&holder) else {
            return Some(channel);
        };
        inbox.resumed = Some((channel, received));
        inbox.arrived.notify_one();
        None
    }

    /// A holder has begun to wait for a round.
    pub fn on_waiting(&self, holder: PeerId) {
        if let Some(inbox) = self.0.lock().get(&holder) {
            inbox.arrived.notify_one();
        }
    }

    fn take_resumed(&self, holder: PeerId) -> Option<(Channel, u64)> {
        self.0.lock().get_mut(&holder)?.resumed.take()
    }
}

/// Once it is dropped, its holder hears that the round is over.
pub struct Seat<'a> {
    pub holder: PeerId,
    study: &'a Study,
    host: &'a dyn Host,
    link: Link,
    arrived: Arc<Notify>,
}

impl<'a> Seat<'a> {
    pub fn new(
        study: &'a Study,
        host: &'a dyn Host,
        holder: PeerId,
        channel: Channel,
        activity: &Activity,
    ) -> Self {
        let mut link = Link::new(activity.clone(), &[]);
        link.attach(channel, 0);
        let arrived = Arc::clone(&study.seats.0.lock().entry(holder).or_default().arrived);
        Self {
            holder,
            study,
            host,
            link,
            arrived,
        }
    }

    /// Sets the next message to the holder.
    pub fn queue(&mut self, message: &impl Serialize) {
        self.link.queue(message);
    }

    /// Sends that message, and returns the answer. `None` if the holder has left the round.
    pub async fn exchange(&mut self, bytes_max: usize) -> Option<Vec<u8>> {
        loop {
            self.take_resumed().await;
            self.take_waiting()?;
            let is_attached = self.link.is_attached();
            tokio::select! {
                biased;
                () = self.arrived.notified() => {}
                answer = self.link.exchange(bytes_max), if is_attached => match answer {
                    Ok(body) => return Some(body),
                    Err(LinkError::TooLong) => return None,
                    Err(LinkError::Broken) => {}
                },
                () = until_gone(self.study, self.host, self.holder), if !is_attached => return None,
            }
        }
    }

    /// Sends that message as the last one. A holder that misses it bills its answer all the same.
    pub async fn close(mut self) {
        self.take_resumed().await;
        let _ = self.link.close().await;
    }

    async fn take_resumed(&mut self) {
        let call = Call::Resume {
            received: self.link.received(),
        };
        if let Some((mut channel, received)) = self.study.seats.take_resumed(self.holder)
            && channel.send(&call).await.is_ok()
        {
            tracing::debug!(holder = %self.holder.short(), "a holder resumes its round");
            self.link.attach(channel, received);
        }
    }

    /// A holder that waits anew has missed the call, and gets it again. `None` if it has spoken in
    /// this round: then it has given the round up.
    fn take_waiting(&mut self) -> Option<()> {
        let mut waiting = self.study.waiting.lock();
        if self.link.received() > 0 && waiting.contains_key(&self.holder) {
            return None;
        }
        if let Some(holder) = waiting.remove(&self.holder) {
            self.link.attach(holder.channel, 0);
        }
        Some(())
    }
}

impl Drop for Seat<'_> {
    fn drop(&mut self) {
        self.study.seats.0.lock().remove(&self.holder);
    }
}

/// Ends when a holder whose stream has just broken is no longer expected. One that stays connected
/// could resume at once, so it has probably left the study.
async fn until_gone(study: &Study, host: &dyn Host, holder: PeerId) {
    let since = Instant::now();
    let mut wait_max = STEP_TIMEOUT;
    while since.elapsed() < wait_max && !host.is_denied(holder) {
        sleep(CONNECTION_POLL).await;
        if study.progress.lock().spent.contains(&holder) {
            return;
        }
        if !host.is_connected(holder) {
            wait_max = ABSENCE_MAX;
        }
    }
}
