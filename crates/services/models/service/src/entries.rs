//! What models keep in the data folder.

use pocketmesh_home::layout::{Backup, Check, Entry, Quota, Restore, read_json};
use pocketmesh_models_api::{Model, reasons};
use pocketmesh_sharing::{Choices, Shares};

pub const ALL: &[Entry] = &[NAMES, BATCHES, SHARING];

pub const NAMES: Entry = Entry {
    name: "models.json",
    contents: "the names of models, whose blobs are never evicted",
    bound: "",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Replaced,
    checks: &[Check {
        files: "models.json",
        read: read_json::<Vec<Model>>,
        remedy: "remove it, and add your models again",
    }],
};

pub const BATCHES: Entry = Entry {
    name: "batches/",
    contents: "files and batches of the OpenAI-compatible API",
    bound: "§6, and 1 GiB",
    quota: Quota::Shared,
    backup: Backup::Copied,
    restore: Restore::Replaced,
    checks: &[],
};

/// The owner may withdraw a share or a choice after a backup.
pub const SHARING: Entry = Entry {
    name: "sharing/",
    contents: "the models that you share or use, your friends' usage, and the receipts of recent answers",
    bound: "about 64 MiB ([shared models](sharing.md))",
    quota: Quota::Own,
    backup: Backup::LeftOut {
        remedy: "`pocketmesh model share` shares a model again, and `model use` chooses one",
    },
    restore: Restore::Kept,
    checks: &[
        Check {
            files: "sharing/shares/*",
            read: |path| Shares::read_file(path).map(drop),
            remedy: reasons::CONSENT_VOID.remedy(),
        },
        Check {
            files: "sharing/chosen.json",
            read: Choices::check_file,
            remedy: reasons::CHOICES_DAMAGED.remedy(),
        },
    ],
};
