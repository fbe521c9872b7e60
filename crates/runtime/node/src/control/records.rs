//! The requests for what this peer has on record about others: balances, payments and frauds.

use super::server::ControlServer;
use crate::{
    credit::recent,
    measures::DAYS,
    views::{reputation, wallet},
};
use pocketmesh_api::earnings::{Earnings, GET_EARNINGS};
use pocketmesh_api::records::{GET_PROOF, LIST_PROOFS, SUM_PAYMENTS};
use pocketmesh_api::{
    Answer, Api, Chunks, Code, Failure, ProofFile, RecentPayments, Reputation, Wallet,
};
use pocketmesh_api::{reputation::LIST_REPUTATIONS, wallet::GET_WALLET};
use pocketmesh_host::answers::in_pieces;
use pocketmesh_io::{day_of, now, spawn_blocking};
use std::{fmt::Display, sync::Arc};

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(GET_WALLET, server, wallet);
    api.on(LIST_REPUTATIONS, server, reputation);
    api.on(SUM_PAYMENTS, server, recent_payments);
    api.on(GET_EARNINGS, server, earnings);
    api.on(LIST_PROOFS, server, proofs);
    api.on(GET_PROOF, server, proof);
}

async fn wallet(server: &ControlServer, (): ()) -> Answer<Wallet> {
    server
        .with_driver(|driver| wallet::wallet(driver.peer(), driver.payments().warnings()))
        .await
}

async fn reputation(server: &ControlServer, (): ()) -> Answer<Vec<Reputation>> {
    let proof_store = server.proof_store.clone();
    let proofs = from_disk(move || proof_store.list()).await?;
    server
        .with_driver(move |driver| reputation::list(driver.peer(), &proofs))
        .await
}

async fn recent_payments(server: &ControlServer, (): ()) -> Answer<RecentPayments> {
    let home = server.home().clone();
    from_disk(move || recent::read(&home)).await
}

async fn earnings(server: &ControlServer, (): ()) -> Answer<Earnings> {
    let home = server.home().clone();
    let first_day = day_of(now()).saturating_sub(DAYS - 1);
    let receipts = from_disk(move || crate::credit::earnings::read(&home, first_day)).await?;
    server
        .with_driver(move |driver| {
            let offerings = driver.services().offerings(driver.config());
            crate::views::earnings::earnings(
                driver.earning_facts(),
                &offerings,
                receipts,
                first_day,
            )
        })
        .await
}

async fn proofs(server: &ControlServer, (): ()) -> Answer<Vec<ProofFile>> {
    let proof_store = server.proof_store.clone();
    from_disk(move || proof_store.describe()).await
}

async fn proof(server: &ControlServer, name: String) -> Answer<Chunks> {
    let proof_store = server.proof_store.clone();
    let bytes = from_disk(move || proof_store.read(&name)).await?;
    let message = "no such proof: `pocketmesh receipts list-fraud` shows those of this peer";
    bytes
        .map(in_pieces)
        .ok_or_else(|| Failure::new(Code::NotFound, message))
}

async fn from_disk<T: Send + 'static, E: Display>(
    read: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Answer<T> {
    spawn_blocking(|| read().map_err(Failure::internal))
        .await
        .map_err(Failure::internal)?
}
