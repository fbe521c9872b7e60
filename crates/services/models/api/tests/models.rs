//! How models are found and turned into jobs.

mod sample;

use pocketmesh_api::{Builtin, Code, Split, builtin};
use pocketmesh_models_api::{Generation, Model, ModelKind, Plan, Prompts};
use pocketmesh_types::limits;
use sample::model;

#[test]
fn a_model_is_found_by_its_name_or_by_a_part_that_only_it_has() {
    let models = [
        model("all-minilm", ModelKind::Embed),
        model("smollm2", ModelKind::Generate),
        model("smollm2-large", ModelKind::Generate),
    ];
    for (name, kind, expected) in [
        ("smollm2", None, Ok("smollm2")),
        ("smollm2:latest", None, Ok("smollm2")),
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
    let mut plan = Plan::new(&model, 1);
    plan.split = Split::Lines(u64::MAX);
    assert_eq!(plan.time_ms(), None);
    plan.model.len = u64::MAX;
    assert_eq!(plan.time_ms(), Some(40 * 60_000));
    plan.context = u32::MAX;
    plan.model.description.generation = Some(Generation {
        token_memory: u64::MAX,
        pair_fuel: u64::MAX,
        thinks: true,
    });
    assert_eq!(plan.memory(), limits::TASK_MEMORY_BYTES_MAX);
    assert!(plan.fuel() <= limits::TASK_FUEL_MAX);
    assert_eq!(plan.time_ms(), Some(limits::TASK_WALL_MS_MAX));
}

#[test]
fn the_time_of_a_task_follows_its_prompt_and_its_answer() {
    let mut model = model("8b", ModelKind::Generate);
    model.len = 4700 << 20;
    model.description.context = 30_000;
    model.description.generation = Some(Generation::default());
    let long = format!("{{\"prompt\":\"{}\"}}\n", "a".repeat(9000));
    for (line, counts, minutes) in [
        (r#"{"max_tokens":1}"#, "", None),
        ("{}", "", None),
        (r#"{"max_tokens":700}"#, "", Some(20)),
        (&long, r#"{"prompt_tokens":6000}"#, Some(30)),
    ] {
        let mut prompts = Prompts::new(&model, None);
        prompts.add(line, counts.as_bytes());
        assert_eq!(prompts.plan(None).time_ms().map(|ms| ms / 60_000), minutes);
    }
}

#[test]
fn a_job_gets_the_context_that_its_prompts_need() {
    let mut model = model("long", ModelKind::Generate);
    model.description.context = 30_000;
    let long = format!("{{\"prompt\":\"{}\"}}\n", "a".repeat(9000));
    for (lines, counts, context, together, reads_ahead) in [
        ("{}\n", "", 2048, 1, true),
        (r#"{"max_tokens":99999}"#, "", 30_000, 1, true),
        (&"{}\n".repeat(100), "", 2048, 8, false),
        (&long, r#"{"prompt_tokens":3996}"#, 4096, 1, true),
        (&long, r#"{"prompt_tokens":3997}"#, 8192, 1, true),
        (&long, r#"{"error":"too long"}"#, 30_000, 1, false),
        (&long, "", 16_384, 1, false),
    ] {
        let mut prompts = Prompts::new(&model, Some(r#"{"max_tokens":100}"#));
        assert_eq!(prompts.counting_job(lines).is_some(), lines == long);
        prompts.add(lines, counts.as_bytes());
        let plan = prompts.plan(None);
        assert_eq!(
            (plan.context, plan.split, plan.reads_ahead),
            (context, Split::Lines(together), reads_ahead)
        );
    }
}

#[test]
fn short_prompts_of_a_model_that_may_think_run_alone_and_in_the_default_context() {
    let thinking = Generation {
        thinks: true,
        ..Generation::default()
    };
    for generation in [Some(thinking), None] {
        let mut model = model("thinker", ModelKind::Generate);
        model.len = 1100 << 20;
        model.description.context = 30_000;
        model.description.generation = generation;
        let mut prompts = Prompts::new(&model, None);
        prompts.add(&"{}\n".repeat(100), b"");
        let plan = prompts.plan(None);
        assert_eq!(
            (plan.context, plan.split, plan.time_ms()),
            (2048, Split::Lines(1), None)
        );
    }
}

#[test]
fn a_list_that_names_an_earlier_program_for_models_holds_for_this_one() {
    for guest in [Builtin::Embed, Builtin::Generate, Builtin::Classify] {
        let ids = builtin::versions_of(guest.id());
        assert_ne!(ids[0], guest.id());
        assert_eq!(builtin::versions_of(ids[0]), ids);
    }
}
