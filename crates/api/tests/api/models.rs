//! How models are found and turned into jobs.

use crate::{rig::Running, samples::model};
use pocketmesh_api::{model::LIST_MODELS, *};
use pocketmesh_types::limits;

#[tokio::test]
async fn a_model_is_found_by_its_name_or_by_a_part_that_only_it_has() {
    let Running { client, .. } = &Running::with(|api| {
        api.route(LIST_MODELS, async |()| {
            Ok(vec![
                model("all-minilm", ModelKind::Embed),
                model("smollm2", ModelKind::Generate),
                model("smollm2-large", ModelKind::Generate),
            ])
        });
    });
    let models = client.call(LIST_MODELS, ()).await.expect("a list");
    for (name, kind, expected) in [
        ("smollm2", None, Ok("smollm2")),
        ("MiniLM", None, Ok("all-minilm")),
        ("", Some(ModelKind::Embed), Ok("all-minilm")),
        ("Owner/SmolLM2", None, Ok("smollm2")),
        ("owner/large", None, Err(Code::NotFound)),
        ("default", Some(ModelKind::Generate), Ok("smollm2")),
        ("smol", None, Err(Code::Ambiguous)),
        ("smollm2", Some(ModelKind::Embed), Err(Code::NotFound)),
    ] {
        let found = Model::find(&models, name, kind).map(|model| &*model.name);
        assert_eq!(found.map_err(|failure| failure.code), expected, "{name}");
    }
}

#[test]
fn texts_share_a_task_only_while_audits_stay_cheap() {
    let model = model("minilm", ModelKind::Embed);
    for (texts, lines) in [(0, 1), (19_999, 1), (100_000, 10), (u64::MAX, 64)] {
        assert_eq!(model.split(texts), Split::Lines(lines));
    }
}

#[test]
fn no_description_leads_beyond_the_limits_of_a_task() {
    let mut model = model("huge", ModelKind::Generate);
    model.description.parameters = u64::MAX;
    model.description.working_memory = u64::MAX;
    assert_eq!(model.memory(), limits::TASK_MEMORY_BYTES_MAX);
    assert!(model.fuel(Split::Lines(u64::MAX)) <= limits::TASK_FUEL_MAX);
    assert_eq!(model.time_ms(), None);
    model.len = u64::MAX;
    assert_eq!(model.time_ms(), Some(40 * 60_000));
}
