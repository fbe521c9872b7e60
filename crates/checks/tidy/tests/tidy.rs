//! Applies all rules to this repository.

use pocketmesh_tidy::{
    Finding, Outline, Workspace,
    arrows::{self, Dependency, Use},
    bans, budgets, circles, errors, features,
    finding::report,
    heaps, layers, layout, machines, manifests, openings, programs, purity,
    ratchet::Ratchet,
    reasons, services, wording,
    workspace::cargo,
};
use std::io::Write;
use std::sync::LazyLock;

/// A target without an operating system.
const BARE_TARGET: &str = "wasm32-unknown-unknown";

static WORKSPACE: LazyLock<Workspace> = LazyLock::new(|| {
    Workspace::read().unwrap_or_else(|error| panic!("failed to read the repository: {error}"))
});

#[track_caller]
fn assert_tidy(findings: &[Finding]) {
    assert!(
        findings.is_empty(),
        "{} findings:\n{}",
        findings.len(),
        report(findings)
    );
}

/// The test harness hides what a passing test prints, so this writes to standard error directly.
fn show(note: &str) {
    writeln!(std::io::stderr(), "{note}").expect("standard error is open");
}

#[test]
fn crates_import_only_what_they_may() {
    assert_tidy(&arrows::check(&WORKSPACE.packages));
}

/// Shows that the rule sees the real packages: an import that breaks it is found.
#[test]
fn a_forbidden_import_in_the_real_packages_would_be_found() {
    for name in [
        "types", "wire", "ledger", "network", "sandbox", "blobs", "store", "api",
    ] {
        let mut packages = WORKSPACE.packages.clone();
        let package = packages
            .iter_mut()
            .find(|package| package.name == format!("pocketmesh-{name}"));
        let arrow = Dependency {
            name: "pocketmesh-protocol".to_owned(),
            used_in: Use::Build,
        };
        package.expect("the crate exists").dependencies.push(arrow);
        assert_eq!(
            arrows::check(&packages).len(),
            arrows::check(&WORKSPACE.packages).len() + 1,
            "{name}"
        );
    }
}

#[test]
fn modules_of_node_and_of_the_binary_point_one_way() {
    assert_tidy(&layers::check(&WORKSPACE.outlines));
}

#[test]
fn shared_modules_form_no_heap() {
    assert_tidy(&heaps::check(&WORKSPACE.outlines));
}

#[test]
fn files_import_each_other_in_no_circle() {
    assert_tidy(&circles::check(&WORKSPACE.outlines, &WORKSPACE.ratchet));
}

/// Shows that the rule sees the real files: an import that closes a circle is found.
#[test]
fn a_circle_in_the_real_binary_would_be_found() {
    let path = "bin/pocketmesh/src/commands/demo.rs";
    let all = WORKSPACE.outlines.iter();
    let mut outlines = Vec::from_iter(all.filter(|file| file.path.starts_with("bin/")).cloned());
    outlines.push(Outline::of(path, "use super::dispatch;").unwrap());
    let findings = circles::check(&outlines, &Ratchet::default());
    assert!(findings.iter().any(|finding| finding.path == path));
}

#[test]
fn services_use_the_common_mechanisms() {
    assert_tidy(&services::check(&WORKSPACE.outlines));
}

#[test]
fn shared_crates_have_no_module_of_a_service() {
    assert_tidy(&services::check_names(&WORKSPACE.outlines));
}

#[test]
fn every_reason_code_is_declared() {
    assert_tidy(&reasons::check(&WORKSPACE.outlines));
}

#[test]
fn errors_of_services_are_types() {
    assert_tidy(&errors::check(&WORKSPACE.outlines));
}

#[test]
fn pure_crates_cannot_use_std() {
    assert_tidy(&purity::check_sources(&WORKSPACE.outlines));
}

#[test]
fn pure_crates_use_only_pure_libraries() {
    assert_tidy(&purity::check_libraries(&WORKSPACE.packages));
}

#[test]
fn ci_runs_the_programs_that_cargo_test_leaves_out() {
    let ci = include_str!("../../../../.ci/run");
    assert_tidy(&programs::check_left_out(&WORKSPACE.manifests, ci));
    assert_tidy(&programs::check_included(&WORKSPACE.outlines));
}

#[test]
fn every_file_has_an_opening_comment() {
    assert_tidy(&openings::check(&WORKSPACE.outlines));
}

#[test]
fn files_and_functions_fit_their_budgets() {
    for warning in budgets::warnings(&WORKSPACE.outlines) {
        show(&format!("warning: {warning}"));
    }
    assert_tidy(&budgets::check(&WORKSPACE.outlines, &WORKSPACE.ratchet));
}

#[test]
fn no_struct_is_sliced_over_many_files() {
    assert_tidy(&machines::check(&WORKSPACE.outlines, &WORKSPACE.ratchet));
}

/// Shows that the rule sees the real job: one more file that reaches into it is found.
#[test]
fn a_function_that_reaches_into_the_real_job_would_be_found() {
    let path = "crates/core/protocol/src/compute/job/planted.rs";
    let text = "fn clear(job: &mut Job) { job.tally.clear(); }";
    let mut outlines = WORKSPACE.outlines.clone();
    outlines.push(Outline::of(path, text).unwrap());
    let found = report(&machines::check(&outlines, &WORKSPACE.ratchet));
    assert!(found.contains("`Job`") && found.contains(path), "{found}");
}

#[test]
fn no_file_contains_forbidden_code() {
    assert_tidy(&wording::check(&WORKSPACE.outlines));
}

#[test]
fn the_top_level_has_only_known_entries() {
    assert_tidy(&layout::check_top_level(
        WORKSPACE.top_level.iter().map(String::as_str),
    ));
}

#[test]
fn every_page_of_specs_describes_a_module_and_is_linked() {
    let sources = WORKSPACE
        .outlines
        .iter()
        .map(|outline| outline.path.as_str());
    let index = WORKSPACE.text(layout::INDEX).unwrap();
    assert_tidy(&layout::check_pages(&WORKSPACE.pages, sources, &index));
}

#[test]
fn the_architecture_is_short() {
    let text = WORKSPACE.text("ARCHITECTURE.md").unwrap();
    assert_tidy(layout::check_length(&text).as_slice());
}

#[test]
fn every_crate_inherits_from_the_workspace() {
    assert_tidy(&manifests::check_crates(&WORKSPACE.manifests));
}

#[test]
fn bans_have_reasons_and_repeat_all_thresholds() {
    assert_tidy(&bans::check(&WORKSPACE.bans, &WORKSPACE.bans_of_crates));
}

#[test]
fn build_profiles_have_the_expected_values() {
    assert_tidy(&manifests::check_workspace(&WORKSPACE.root_manifest));
}

#[test]
fn tests_reuse_the_dependencies_of_the_build() {
    let (build, with_tests) = WORKSPACE
        .features()
        .unwrap_or_else(|error| panic!("{error}"));
    assert_tidy(&features::check(&build, &with_tests));
}

#[test]
fn a_crate_has_one_test_program() {
    let paths = Vec::from_iter(WORKSPACE.outlines.iter().map(|file| file.path.as_str()));
    assert_tidy(&programs::check(&WORKSPACE.manifests, &paths));
}

#[test]
fn plain_commands_test_every_crate_but_the_chain() {
    assert_tidy(&manifests::check_default_members(
        &WORKSPACE.root_manifest,
        &WORKSPACE.manifests,
    ));
}

#[test]
fn plain_commands_compile_nothing_of_the_chain() {
    let (_, with_tests) = WORKSPACE
        .features()
        .unwrap_or_else(|error| panic!("{error}"));
    let of_chain = ["pocketmesh-chain v", "alloy", "revm"];
    let is_of_chain = |package: &&String| of_chain.iter().any(|name| package.starts_with(name));
    assert_eq!(with_tests.keys().find(is_of_chain), None);
}

mod with_tools {
    use super::*;

    /// Shows that neither our code nor its libraries need an operating system. Libraries that use
    /// sockets or system randomness, or contain C code, do not compile for this target.
    #[test]
    #[ignore = "needs a target of rustup: `just e2e tools` runs it"]
    fn pure_crates_build_without_an_operating_system() {
        let mut command = cargo();
        command
            .args(["check", "--locked", "--target", BARE_TARGET])
            .current_dir(&WORKSPACE.root);
        command.args([
            "--target-dir",
            concat!(env!("CARGO_TARGET_TMPDIR"), "/without-a-system"),
        ]);
        command.args(purity::PURE.map(|name| format!("--package=pocketmesh-{name}")));
        let output = command
            .output()
            .expect("cargo is running this test, so it can be started");
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}
