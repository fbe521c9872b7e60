//! The heads that a keeper has had, and that its present head does not continue.
//!
//! A keeper cannot read whether one head has merged another. So it holds a displaced head, with its
//! blocks, until the writer says so. All calls block.

use crate::request::BRANCHES_MAX;
use pocketmesh_io::Folder;
use pocketmesh_types::{LockerId, rental::Head};
use pocketmesh_wire::Signed;
use std::io;

const BRANCHES: &str = "branches";

pub struct Branches {
    folder: Folder,
    /// `None` until a writer has asked for them: only a writer that asks ever releases one.
    heads: Option<Vec<Signed<Head>>>,
}

impl Branches {
    pub fn open(folder: Folder, locker: LockerId) -> Self {
        let is_valid = |heads: &Vec<Signed<Head>>| heads.iter().all(|head| head.is_of(locker));
        let heads = folder.load_valid(BRANCHES, is_valid).ok().flatten();
        Self { folder, heads }
    }

    pub fn heads(&self) -> &[Signed<Head>] {
        self.heads.as_deref().unwrap_or_default()
    }

    /// Holds a head. If there are too many, the oldest goes.
    pub fn hold(&mut self, head: Signed<Head>) -> io::Result<()> {
        let Some(mut heads) = self.heads.clone().filter(|heads| !heads.contains(&head)) else {
            return Ok(());
        };
        heads.insert(0, head);
        heads.truncate(BRANCHES_MAX);
        self.save(heads)
    }

    /// The writer has asked for the branches, and has merged these.
    pub fn release(&mut self, merged: &[Head]) -> io::Result<()> {
        let mut heads = self.heads().to_vec();
        heads.retain(|head| !merged.contains(&head.body));
        self.save(heads)
    }

    fn save(&mut self, heads: Vec<Signed<Head>>) -> io::Result<()> {
        if self.heads.as_ref() != Some(&heads) {
            self.folder.save(BRANCHES, &heads)?;
            self.heads = Some(heads);
        }
        Ok(())
    }
}
