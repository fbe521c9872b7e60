//! A locker's papers as a keeper had them at earlier times. They outlast whatever a thief of the
//! words signs. All calls block.

use crate::{disk::Folder, format::papers::Papers};
use pocketmesh_io::files::unless_absent;
use pocketmesh_types::{
    UnixTime,
    rental::{HOUR, RETENTION},
};
use pocketmesh_wire::cbor;
use std::{
    fs::{self, File},
    io::{self, Write},
};

/// The log of an hour takes no further papers at this size, which is about 250 heads.
const LOG_BYTES_MAX: u64 = 256 << 10;
const HOURS_MAX: usize = (RETENTION.as_secs() / HOUR.as_secs()) as usize;

/// For each hour with a change: the papers at its start, and a log of those that followed.
pub struct Earlier(Folder);

impl Earlier {
    pub fn of(shelf: &Folder) -> Self {
        Self(shelf.child("earlier"))
    }

    /// Records that `after` replaces `before`.
    pub fn record(&self, now: UnixTime, before: &Papers, after: &Papers) -> io::Result<()> {
        let hour = hour_of(now);
        if !self.0.path(hour).exists() {
            self.0.create()?;
            for old in self.0.list::<u64>()?.into_iter().rev().skip(HOURS_MAX) {
                self.0.remove(log_of(old))?;
                self.0.remove(old)?;
            }
            self.0.save(hour, before)?;
        }
        // The log is not synced: without its end, a restore only goes back further.
        let mut log = File::options()
            .create(true)
            .append(true)
            .open(self.0.path(log_of(hour)))?;
        if log.metadata()?.len() < LOG_BYTES_MAX {
            let body = cbor::encode(&(now, after));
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
        let mut papers = self.0.load(hour)?;
        let log = unless_absent(fs::read(self.0.path(log_of(hour))))?.unwrap_or_default();
        let mut rest = &log[..];
        while let Some((_, next)) = take_record(&mut rest).filter(|(time, _)| *time <= at) {
            papers = Some(next);
        }
        Ok(papers)
    }
}

fn take_record(log: &mut &[u8]) -> Option<(UnixTime, Papers)> {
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
