//! What a holder's data can still spend, and the wait while that is too little.

use super::{Cache, Data, Participant, RETRY_MAX, Stage, greet};
use crate::message::{Call, Purpose, SHORT_BYTES_MAX, STEP_TIMEOUT};
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::study::{Denial, Rho, Spending};
use std::io;
use tokio::{sync::watch::error::RecvError, time::timeout};

impl Participant {
    /// Its budget is what data with the same people has left. Only the round that has the device's
    /// turn spends, so that cannot change meanwhile.
    pub(super) async fn spending(&self, round: u32) -> io::Result<Spending> {
        let Data { id, mut budget, .. } = *self.data.borrow();
        let folder = self.folder.clone();
        let overlaps = spawn_blocking(move || folder.people().overlaps()).await??;
        if budget != Rho::UNLIMITED {
            for other in overlaps.of(id) {
                budget.0 = budget.0.saturating_sub(self.host.spent(other).await.0);
            }
        }
        Ok(Spending {
            data: id,
            budget,
            study: self.invitation.study,
            researcher: self.invitation.researcher,
            round,
            cost: self.terms.mechanism().cost,
        })
    }

    /// Returns once the budget has room for `round`. Fails if nobody can raise it any more.
    pub(super) async fn wait_for_budget(
        &self,
        round: u32,
        cache: &mut Cache,
    ) -> Result<(), RecvError> {
        // It is marked before the first look, so no change is missed.
        let mut changes = self.data.clone();
        changes.mark_unchanged();
        // Only once, or the researcher would learn when anything changes here.
        let mut is_reported = false;
        while let Ok(next) = self.spending(round).await
            && self.host.may_spend(next).await == Err(Denial::Spent)
        {
            self.enter(Stage::Spent);
            *cache = None;
            is_reported =
                is_reported || self.terms.has_ended() || self.report_spent().await.is_ok();
            if is_reported {
                changes.changed().await?;
            } else if let Ok(changed) = timeout(RETRY_MAX, changes.changed()).await {
                changed?;
            }
        }
        Ok(())
    }

    /// That depends on no row. Unless the researcher hears it, the study waits for this holder.
    async fn report_spent(&self) -> io::Result<()> {
        let mut channel = greet(&*self.host, &self.invitation, Purpose::Spent).await?;
        timeout(STEP_TIMEOUT, channel.receive::<Call>(SHORT_BYTES_MAX)).await??;
        Ok(())
    }
}
