//! A locker's papers as a keeper had them at earlier times. They outlast whatever a thief of the
//! words signs. All calls block.

use crate::{format::papers::Papers, request::BRANCHES_MAX};
use pocketmesh_io::{Folder, files::unless_absent};
use pocketmesh_types::{
    UnixTime,
    rental::{HOUR, Head, RETENTION},
};
use pocketmesh_wire::{Signed, cbor};
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fs::{self, File},
    io::{self, Write},
};

/// The log of an hour takes no further papers at this size, which is about 250 heads.
const LOG_BYTES_MAX: u64 = 256 << 10;
const HOURS_MAX: usize = (RETENTION.as_secs() / HOUR.as_secs()) as usize;

/// For each hour with a change: the papers at its start, a log of those that followed, and a log of
/// the heads that became branches.
pub struct Earlier(Folder);

impl Earlier {
    pub fn of(shelf: &Folder) -> Self {
        Self(shelf.child("earlier"))
    }

    /// Records that `after` replaces `before`, and leaves the keeper with these `branches`.
    pub fn record(
        &self,
        now: UnixTime,
        before: &Papers,
        after: &Papers,
        branches: &[Signed<Head>],
    ) -> io::Result<()> {
        let hour = hour_of(now);
        if !self.0.path(hour).exists() {
            self.0.create()?;
            for old in self.0.list::<u64>()?.into_iter().rev().skip(HOURS_MAX) {
                self.0.remove(log_of(old))?;
                self.0.remove(branches_of(old))?;
                self.0.remove(old)?;
            }
            self.0.save(hour, before)?;
        }
        if let Some(head) = before.head.as_ref().filter(|head| branches.contains(head)) {
            self.append(branches_of(hour), now, head)?;
        }
        self.append(log_of(hour), now, after)
    }

    fn append(&self, log: String, now: UnixTime, record: &impl Serialize) -> io::Result<()> {
        // The log is not synced: without its end, a restore only goes back further.
        let mut log = File::options()
            .create(true)
            .append(true)
            .open(self.0.path(log))?;
        if log.metadata()?.len() < LOG_BYTES_MAX {
            let body = cbor::encode(&(now, record));
            log.write_all(&[&(body.len() as u32).to_le_bytes()[..], &body].concat())?;
        }
        Ok(())
    }

    /// `None` if the papers have not changed since the hour of `at` began.
    pub fn papers_at(&self, at: UnixTime) -> io::Result<Option<Papers>> {
        let hours = self.0.list::<u64>()?;
        let Some(hour) = hours.into_iter().find(|&hour| hour >= hour_of(at)) else {
            return Ok(None);
        };
        match self.read(log_of(hour), at)?.pop() {
            None => self.0.load(hour),
            later => Ok(later),
        }
    }

    /// The last heads that became branches up to a time, the newest first.
    pub fn displaced(&self, until: UnixTime) -> io::Result<Vec<Signed<Head>>> {
        let mut heads = Vec::new();
        let mut hours = self.0.list::<u64>()?;
        hours.retain(|&hour| hour <= hour_of(until));
        while heads.len() < BRANCHES_MAX
            && let Some(hour) = hours.pop()
        {
            let of_hour: Vec<Signed<Head>> = self.read(branches_of(hour), until)?;
            heads.extend(of_hour.into_iter().rev());
        }
        heads.truncate(BRANCHES_MAX);
        Ok(heads)
    }

    fn read<T: Serialize + DeserializeOwned>(
        &self,
        log: String,
        until: UnixTime,
    ) -> io::Result<Vec<T>> {
        let log = unless_absent(fs::read(self.0.path(log)))?.unwrap_or_default();
        let mut rest = &log[..];
        let records = std::iter::from_fn(|| take_record(&mut rest));
        Ok(records
            .map_while(|(time, record)| (time <= until).then_some(record))
            .collect())
    }
}

fn take_record<T: Serialize + DeserializeOwned>(log: &mut &[u8]) -> Option<(UnixTime, T)> {
    let (&len, rest) = log.split_first_chunk()?;
    let (body, rest) = rest.split_at_checked(u32::from_le_bytes(len) as usize)?;
    *log = rest;
    cbor::decode(body, usize::MAX).ok()
}

fn hour_of(time: UnixTime) -> u64 {
    time.0 / HOUR.as_millis() as u64
}

fn log_of(hour: u64) -> String {
    format!("{hour}.log")
}

fn branches_of(hour: u64) -> String {
    format!("{hour}.branches")
}
