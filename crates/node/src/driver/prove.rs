//! Writes a fraud proof when a claim was refuted. specs/proofs.md.

use super::Driver;
use crate::compute::proofs::Parts;
use pocketmesh_types::PeerId;
use pocketmesh_wire::message::Void;

impl Driver {
    /// Writes a proof that anybody can replay. `sealed` is the sealed message that voids the claim.
    pub(super) fn prove(&mut self, worker: PeerId, void: &Void, sealed: &[u8]) {
        let Some(job) = self
            .peer
            .jobs()
            .get(&void.job)
            .map(|view| view.spec().clone())
        else {
            return;
        };
        let place = self.proof_store.place(&void.job, void.task, &worker);
        let Some(place) = self
            .job_notes
            .of_mut(void.job)
            .refute(worker, void.task, place)
            .cloned()
        else {
            return;
        };
        let Some(claim) = self.claims.get(void.job, void.claim) else {
            tracing::warn!(
                %worker,
                task = void.task,
                "cannot prove a refuted claim, because the claim was not kept"
            );
            return;
        };
        let parts = Parts {
            job,
            claim,
            void: sealed.to_vec(),
            task: void.task,
            input: void.input.clone(),
        };
        let proof_store = self.proof_store.clone();
        let store = self.store.clone();
        tokio::task::spawn_blocking(move || {
            if let Err(error) = proof_store.write(&place, &store, parts) {
                tracing::warn!(%error, "failed to write a fraud proof");
            }
        });
    }
}
