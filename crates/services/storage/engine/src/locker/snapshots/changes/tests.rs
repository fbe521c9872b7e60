//! Homes in which one folder suffers. specs/protocol/backups.md §5.

use super::Comparison;
use crate::{
    format::page::Writer,
    snapshots::{Contents, Item, Row},
};
use std::{
    collections::{BTreeMap, HashSet},
    ops::Range,
};

/// For each file, a word for its contents.
#[derive(Clone, Default)]
struct Home(BTreeMap<String, String>);

impl Home {
    /// 1,500 documents among 7,500 files.
    fn new() -> Self {
        let home = Self::default().with("Documents", 0..1500, "text");
        home.with("Pictures", 0..3000, "photo")
            .with(".cache/web", 0..3000, "page")
    }

    fn with(mut self, folder: &str, numbers: Range<u32>, word: &str) -> Self {
        self.0.insert(format!("home/{folder}/"), String::new());
        for number in numbers {
            let path = format!("home/{folder}/{number}");
            self.0.insert(path.clone(), format!("{word} {path}"));
        }
        self
    }

    fn without(mut self, folder: &str, numbers: Range<u32>) -> Self {
        for number in numbers {
            self.0.remove(&format!("home/{folder}/{number}"));
        }
        self
    }

    fn contents(&self) -> Contents {
        let mut writer = Writer::default();
        for (path, etag) in self.0.clone() {
            let row = Row {
                path,
                etag,
                ..Row::default()
            };
            writer
                .push(Item {
                    row,
                    extents: Vec::new(),
                })
                .unwrap();
        }
        Contents(writer.finish().unwrap())
    }

    fn against(&self, later: &Self) -> Comparison {
        Comparison::new(
            &self.contents(),
            &later.contents(),
            "home/",
            &HashSet::new(),
        )
    }
}

#[test]
fn ransomware_in_one_small_folder_is_an_alarm_with_or_without_new_names() {
    let home = Home::new().with("Taxes", 0..30, "form");
    let overwritten = home.clone().with("Taxes", 0..30, "noise");
    let renamed = home
        .clone()
        .without("Taxes", 0..30)
        .with("Taxes", 30..60, "noise");
    for attacked in [overwritten, renamed] {
        let why = home.against(&attacked).alarm(&[]).unwrap();
        assert!(why.starts_with("30 of 30 files in home/Taxes/"), "{why}");
    }
}

#[test]
fn caches_neither_raise_an_alarm_nor_hide_one() {
    let mut home = Home::new().with("code/target/debug", 0..2000, "object");
    home.0
        .insert("home/code/target/CACHEDIR.TAG".into(), "tag".into());
    let cleaned = home
        .clone()
        .without(".cache/web", 0..3000)
        .without("code/target/debug", 0..2000);
    let compared = home.against(&cleaned);
    assert!(compared.is_harmless());
    assert_eq!(compared.changes.vanished, 5000);
    let attacked = home.clone().with("Documents", 0..1500, "noise");
    assert!(
        home.against(&attacked)
            .alarm(&[])
            .unwrap()
            .starts_with("1500 of 4500")
    );
}

#[test]
fn ordinary_work_is_no_alarm_and_the_start_of_an_attack_is_suspicious() {
    let home = Home::new().with("Trip", 0..40, "photo");
    let mut tidied = home
        .clone()
        .with("Documents", 0..12, "edited")
        .without("Trip", 0..40);
    tidied.0.remove("home/Trip/");
    assert_eq!(home.against(&tidied).alarm(&[]), None);
    assert!(
        home.against(&home.clone().with("Documents", 0..12, "edited"))
            .is_harmless()
    );
    let begun = home.against(&home.clone().with("Documents", 0..300, "noise"));
    assert!(begun.is_suspicious && begun.alarm(&[]).is_none());
}

#[test]
fn git_may_pack_its_objects_but_not_lose_them() {
    let home = Home::default().with("code", 0..10, "source").with(
        "code/.git/objects/ab",
        0..2000,
        "object",
    );
    let mut later = home.clone().without("code/.git/objects/ab", 0..2000);
    assert!(home.against(&later).alarm(&[]).is_some());
    later.0.insert(
        "home/code/.git/objects/pack/pack-1.pack".into(),
        "all".into(),
    );
    assert!(home.against(&later).is_harmless());
}
