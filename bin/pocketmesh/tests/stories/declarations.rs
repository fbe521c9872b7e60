//! What the core and the services declare: their entries, settings and reasons, and the pages that
//! are written from them. `UPDATE_SNAPSHOTS=1` writes those.

use crate::harness::services;
use pocketmesh_api::{Finding, Reason, reason};
use pocketmesh_home::{
    Home, InitOptions,
    layout::{self, Backup, Entry, Quota, Restore},
};
use pocketmesh_node::folder::entry_of;
use std::{collections::BTreeSet, env, fs, path::Path};

fn entries() -> &'static [Entry] {
    services::register();
    layout::all()
}

const SPEC: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../specs/protocol/housekeeping.md"
);
const HEADER: &str = "\
        | in the data folder | contents | bound | in the quota | backup | restore |\n\
        | --- | --- | --- | --- | --- | --- |\n";

fn row(entry: &Entry) -> String {
    let quota = match entry.quota {
        Quota::Shared => "yes",
        Quota::Rest => "its rest",
        Quota::Own => "no",
    };
    let backup = match entry.backup {
        Backup::Copied | Backup::CopiedInTurn => "copied",
        Backup::Needless => "needless",
        Backup::LeftOut { .. } => "**left out**",
    };
    let restore = match entry.restore {
        Restore::Replaced => "replaced",
        Restore::Repaired => "repaired",
        Restore::Kept => "kept",
    };
    let Entry {
        name,
        contents,
        bound,
        ..
    } = entry;
    format!("| `{name}` | {contents} | {bound} | {quota} | {backup} | {restore} |\n")
}

#[test]
fn the_table_in_the_spec_lists_the_entries() {
    let spec = std::fs::read_to_string(SPEC).expect("the spec");
    let (before, rest) = spec.split_once(HEADER).expect("the table");
    let (_, after) = rest.split_once("\n\n").expect("its end");
    let rows: String = entries().iter().map(row).collect();
    let expected = format!("{before}{HEADER}{rows}\n{after}");
    if std::env::var_os("UPDATE_SNAPSHOTS").is_some() {
        return std::fs::write(SPEC, expected).expect("written");
    }
    assert!(
        spec == expected,
        "UPDATE_SNAPSHOTS=1 rewrites {SPEC} with\n{rows}"
    );
}

/// A backup leaves out every consent, and the entry's remedy names the command that gives it.
#[test]
fn the_guide_to_moving_a_device_names_each_consent() {
    const GUIDE: &str = include_str!("../../../../specs/guides/providers.md");
    /// What these commands write is no consent, so it still counts in a copied folder.
    const NOT_REPEATED: [&str; 5] = [
        "model use",
        "proxy --keep",
        "site recover",
        "storage recover",
        "storage s3",
    ];
    let (_, rest) = GUIDE.split_once("in a copied folder").expect("the step");
    let (step, _) = rest.split_once("\n3. ").expect("the next step");
    for entry in entries() {
        let Backup::LeftOut { remedy } = entry.backup else {
            continue;
        };
        for quoted in remedy.split('`').skip(1).step_by(2) {
            let command = quoted.trim_start_matches("pocketmesh ");
            assert_eq!(
                step.contains(&format!("`{command}`")),
                !NOT_REPEATED.contains(&command),
                "`{command}`, for {}",
                entry.name
            );
        }
    }
}

#[test]
fn no_entry_hides_another_and_each_checks_only_its_own_files() {
    for entry in entries() {
        let checked = entry.checks.iter().map(|check| check.files);
        for pattern in checked.chain([entry.name]) {
            let example = pattern.replace(['*', '#'], "1");
            let found = entry_of(Path::new(&example)).map(|found| found.name);
            assert_eq!(found, Some(entry.name), "{example}");
        }
    }
}

#[test]
fn an_entry_that_a_restore_repairs_has_a_check_and_a_copy() {
    for entry in entries()
        .iter()
        .filter(|entry| entry.restore == Restore::Repaired)
    {
        assert!(!entry.checks.is_empty(), "{}", entry.name);
        assert_eq!(entry.backup, Backup::Copied, "{}", entry.name);
    }
}

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../specs/reasons.md");
const TABLE_HEAD: &str = "| code | sentence | next step |\n| --- | --- | --- |";

/// The tables of reasons, in the order of the page.
fn tables() -> impl Iterator<Item = Vec<Finding>> {
    let core = [
        reason::job::ALL,
        reason::neighbour::ALL,
        reason::device::ALL,
        reason::offer::ALL,
        reason::debt::ALL,
        reason::earnings::ALL,
        reason::damage::ALL,
    ];
    core.into_iter()
        .chain(
            services::declarations()
                .into_iter()
                .map(|service| service.reasons),
        )
        .chain([reason::mesh::ALL, reason::trust::ALL])
        .filter(|table| !table.is_empty())
        .map(|table| table.iter().copied().map(Reason::finding).collect())
}

#[test]
fn no_sentence_and_no_code_stands_for_two_causes() {
    for table in tables() {
        let codes: BTreeSet<_> = table.iter().map(|finding| &finding.code).collect();
        let sentences: BTreeSet<_> = table.iter().map(|finding| &finding.text).collect();
        assert_eq!([codes.len(), sentences.len()], [table.len(); 2]);
    }
}

#[test]
fn the_page_lists_every_reason_as_people_read_it() {
    let page = fs::read_to_string(PAGE).expect("the page");
    let mut paragraphs: Vec<String> = page.trim_end().split("\n\n").map(Into::into).collect();
    let mut places = paragraphs
        .iter_mut()
        .filter(|text| text.starts_with(TABLE_HEAD));
    for table in tables() {
        let place = places.next().expect("a place for each table");
        *place = TABLE_HEAD.into();
        for Finding { code, text, remedy } in table {
            *place += &format!("\n| `{code}` | {text} | {remedy} |");
        }
    }
    assert_eq!(places.next(), None, "a table without declarations");
    let current = paragraphs.join("\n\n") + "\n";
    if env::var_os("UPDATE_SNAPSHOTS").is_some() {
        fs::write(PAGE, current).expect("written");
    } else {
        assert!(
            page == current,
            "specs/reasons.md is out of date: run this test with UPDATE_SNAPSHOTS=1"
        );
    }
}

#[test]
fn each_service_has_its_own_protocol_and_only_the_base_has_versions() {
    let protocols = services::declarations()
        .into_iter()
        .map(|service| service.protocol);
    let expected = "storage/1 edge exit study relay/1 custody chain/1 model";
    assert_eq!(Vec::from_iter(protocols).join(" "), expected);
}

#[test]
fn a_build_without_a_service_knows_all_its_files_settings_and_commands() {
    for listed in services::ALL {
        let (Some(missing), Some(declaration)) = (listed.if_missing, listed.declaration) else {
            continue;
        };
        let data = declaration().data;
        for entry in data.entries {
            let is_inside = |folder| Path::new(entry.name).starts_with(folder);
            assert!(missing.folders.iter().any(is_inside), "{}", entry.name);
        }
        let tables = Vec::from_iter(data.tables.iter().map(|table| table.name));
        assert_eq!(tables, missing.tables);
        let commands = listed.commands.expect("it is built");
        let root = commands.add_to(clap::Command::new("pocketmesh"));
        let names = Vec::from_iter(root.get_subcommands().map(clap::Command::get_name));
        assert_eq!(names, listed.names);
    }
}

#[test]
fn every_optional_setting_can_be_set_and_unset_without_a_trace() {
    services::register();
    let root = tempfile::tempdir().unwrap();
    let mut home = Home::init(root.path().join("peer"), InitOptions::default()).unwrap();
    let path = home.config_path();
    let text = || fs::read_to_string(&path).unwrap();
    let template = text();
    for setting in home.settings().unwrap() {
        let key = &setting.key;
        assert!(setting.help.ends_with('.'), "{key}: {}", setting.help);
        if setting.value.is_none() {
            home.change_setting(key, Some(&setting.example)).unwrap();
            assert_eq!(text().len(), template.len() - "# ".len(), "{key}");
            home.change_setting(key, None).unwrap();
            assert_eq!(text(), template, "{key}");
        }
    }
}

#[test]
fn a_mistyped_table_is_answered_with_those_of_the_services_too() {
    services::register();
    let root = tempfile::tempdir().unwrap();
    let home = Home::init(root.path().join("peer"), InitOptions::default()).unwrap();
    let text = fs::read_to_string(home.config_path()).unwrap();
    fs::write(home.config_path(), text.replace("\n[exit]", "\n[exti]")).unwrap();
    let error = Home::open(home.dir()).unwrap_err().to_string();
    assert!(
        error.contains("`exti`") && error.contains("`exit`"),
        "{error}"
    );
}
