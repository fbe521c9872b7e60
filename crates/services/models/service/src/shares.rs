//! The whole consent to share a model: its own file, and its named devices in the table of grants.

use crate::entries::SHARING;
use pocketmesh_home::grants::{Kind, Rows, Table};
use pocketmesh_home::services::Change;
use pocketmesh_sharing::{Audience, Share, Shares};
use std::{collections::BTreeMap, io, mem, path::Path};

/// The shared models of a data folder. Only the command line writes them. All calls block.
pub struct ModelShares {
    files: Shares,
    table: Table,
}

impl ModelShares {
    pub fn of(data_folder: &Path) -> Self {
        Self {
            files: Shares::new(&SHARING.path(data_folder)),
            table: Table::of(data_folder),
        }
    }

    /// The shares that count, by their names.
    pub fn read(&self) -> BTreeMap<String, Share> {
        with_devices(&self.files, &self.table.read())
    }

    /// Also those of damaged and copied files.
    pub fn names(&self) -> Vec<String> {
        self.files.names()
    }

    pub fn write(&self, name: &str, mut share: Share) -> io::Result<()> {
        let devices = match &mut share.audience {
            Audience::Named(devices) => mem::take(devices),
            Audience::Fleet | Audience::Members | Audience::Everybody => BTreeMap::new(),
        };
        // The file comes last, so that no crash leaves the new terms to the old devices.
        self.table.set_devices((Kind::Model, name), &devices)?;
        self.files.write(name, &share)
    }

    pub fn withdraw(&self, name: &str) -> io::Result<()> {
        self.files.withdraw(name)?;
        for table in [&self.table, &self.table.suspended()] {
            table.set_devices((Kind::Model, name), &BTreeMap::new())?;
        }
        Ok(())
    }
}

pub fn with_devices(files: &Shares, rows: &Rows) -> BTreeMap<String, Share> {
    let mut shares = files.read();
    for (name, share) in &mut shares {
        if let Audience::Named(devices) = &mut share.audience {
            *devices = rows.devices(Kind::Model, name);
        }
    }
    shares
}

/// Version 11 has moved the named devices into the table of grants.
pub fn upgrade(dir: &Path, change: Change<'_>) -> io::Result<()> {
    if !matches!(change, Change::Upgrade { to: 11 }) {
        return Ok(());
    }
    let shares = Shares::new(&SHARING.path(dir));
    for (name, mut share) in shares.read() {
        if let Audience::Named(devices) = &mut share.audience
            && !devices.is_empty()
        {
            Table::of(dir).set_devices((Kind::Model, &name), &std::mem::take(devices))?;
            shares.write(&name, &share)?;
        }
    }
    Ok(())
}
