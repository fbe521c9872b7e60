//! The owner's requests about shared models.

use super::sides::Sides;
use futures::{StreamExt, stream};
use pocketmesh_api::{Answer, Api, Builtin, Chunks, Failure, endpoint::Items};
use pocketmesh_host::answers::on_disk;
use pocketmesh_models_api::sharing::{
    ASK_SHARED, AnswerOf, AskShared, AskUpdate, CHOOSE_SHARED, ChooseShared, FORGET_SHARED,
    ForgetShared, GET_ANSWER_RECEIPT, LIST_SHARED, LIST_SHARES, ListShared, OwnShare, SharedModel,
};
use pocketmesh_sharing::Receipt;
use pocketmesh_types::Bytes;
use pocketmesh_wire::task_receipt::TaskReceipt;
use std::sync::Arc;

pub(super) fn register(api: &mut Api, sides: &Arc<Sides>) {
    api.on(LIST_SHARED, sides, list);
    api.on(CHOOSE_SHARED, sides, choose);
    api.on(FORGET_SHARED, sides, forget);
    api.on(ASK_SHARED, sides, ask);
    api.on(GET_ANSWER_RECEIPT, sides, receipt);
    api.on(LIST_SHARES, sides, shares);
}

async fn list(sides: &Sides, request: ListShared) -> Answer<Vec<SharedModel>> {
    if request.cached && request.renews {
        Arc::clone(&sides.asker).renew_list();
    }
    sides.asker.list(!request.cached).await
}

async fn choose(sides: &Sides, request: ChooseShared) -> Answer<SharedModel> {
    sides.asker.choose(request).await
}

async fn forget(sides: &Sides, request: ForgetShared) -> Answer<()> {
    sides.asker.forget(request.id).await
}

async fn ask(sides: &Sides, mut request: AskShared) -> Answer<Items<AskUpdate>> {
    let usual = sides.host.context.setting(|config| config.jobs.fleet_only);
    request.fleet_only.get_or_insert(usual);
    Ok(Arc::clone(&sides.asker).ask(request).await?.map(Ok).boxed())
}

async fn receipt(sides: &Sides, answer: AnswerOf) -> Answer<Chunks> {
    let receipt = sides.asker.receipt(answer).await?;
    let file = on_disk(move || Some(task_receipt(receipt)?.encode())).await?;
    let file = file.ok_or_else(|| Failure::internal("the receipt is damaged"))?;
    Ok(stream::iter([Ok(file.into())]).boxed())
}

/// It lacks the program of another release.
fn task_receipt(receipt: Receipt) -> Option<TaskReceipt> {
    let job = &receipt.claim.body.execution.as_ref()?.job;
    let program = Builtin::with_id(job.program).map(Builtin::to_vec);
    let texts = [receipt.model.list_of_files()?, receipt.input].map(String::into_bytes);
    let blobs = program.into_iter().chain(texts).map(Bytes).collect();
    TaskReceipt::of_claim(receipt.claim, blobs)
}

async fn shares(sides: &Sides, (): ()) -> Answer<Vec<OwnShare>> {
    Ok(sides.holder.shares())
}
