//! The request that runs a job in one round trip.

use super::Client;
use crate::{
    RunJob, RunResult, Start, Update,
    client::error::{ClientError, Reply},
    run::{RUN_JOB, RunLine},
};
use futures::{
    StreamExt,
    stream::{BoxStream, Fuse},
};

/// The rest of the answer to [`Client::run`]. The job continues if this is dropped.
pub struct Running(Fuse<BoxStream<'static, Reply<RunLine>>>);

impl Client {
    /// Quotes a job, submits it if the conditions of the request hold, and follows it.
    pub async fn run(&self, request: &RunJob) -> Reply<(Start, Running)> {
        let mut lines = self.call(RUN_JOB, request).await?.fuse();
        match lines.next().await.transpose()? {
            Some(RunLine::Start(start)) => Ok((start, Running(lines))),
            _ => Err(out_of_order()),
        }
    }
}

impl Running {
    /// Like [`FOLLOW_JOB`](crate::job::FOLLOW_JOB). Read no further than the final snapshot.
    pub fn updates(&mut self) -> BoxStream<'_, Reply<Update>> {
        let updates = self.0.by_ref().map(|line| match line? {
            RunLine::Update(update) => Ok(*update),
            RunLine::Start(_) | RunLine::Result(_) => Err(out_of_order()),
        });
        updates.boxed()
    }

    /// The result that follows the final snapshot. If there is none,
    /// [`GET_REPORT`](crate::result::GET_REPORT) has it or says why not.
    pub async fn result(mut self) -> Option<RunResult> {
        match self.0.next().await? {
            Ok(RunLine::Result(result)) => Some(*result),
            _ => None,
        }
    }
}

fn out_of_order() -> ClientError {
    ClientError::Foreign("its lines are out of order".into())
}
