//! The time from one order of a domain to the next. It outlasts a restart, as the authority's
//! counts do.

use pocketmesh_io::{Folder, now};
use pocketmesh_types::{UnixTime, site::Domain};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, io, time::Duration};

/// It has the pauses after failed orders. No domain has this name.
pub const FILE: &str = "@pauses";

/// The pause grows sixfold. So an hour has at most five failures, which Let's Encrypt allows.
const FIRST: Duration = Duration::from_secs(10);
const LONGEST: Duration = Duration::from_hours(6);
/// The pause when an owner may just have corrected the cause.
const HURRIED: Duration = Duration::from_secs(60);
/// No limit of Let's Encrypt lasts longer.
const ASKED_MAX: Duration = Duration::from_hours(7 * 24);

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Pause {
    /// Why the last order has failed.
    pub failure: Option<String>,
    /// What the authority has asked for with `Retry-After`. RFC 8555 §6.6.
    pub asked: Duration,
    pub(super) since: UnixTime,
    own: Duration,
    is_hurried: bool,
}

impl Pause {
    /// With a wrong clock, a new certificate may look old at once.
    pub(super) fn after_success(lifetime: Duration) -> Self {
        Self {
            since: now(),
            own: FIRST.max(lifetime / 3),
            ..Self::default()
        }
    }

    pub(super) fn after_failure(&self, why: String, asked: Duration) -> Self {
        Self {
            failure: Some(why),
            asked: asked.min(ASKED_MAX),
            since: now(),
            own: if self.failure.is_some() {
                self.own.saturating_mul(6).min(LONGEST)
            } else {
                FIRST
            },
            is_hurried: false,
        }
    }

    pub(super) fn hurry(&mut self) {
        self.is_hurried = self.failure.is_some();
    }

    pub(super) fn left(&self) -> Duration {
        let own = if self.is_hurried {
            self.own.min(HURRIED)
        } else {
            self.own
        };
        // A clock that was set back by years must not make the pause that long.
        let passed = Duration::from_millis(now().0.abs_diff(self.since.0));
        own.max(self.asked).saturating_sub(passed)
    }
}

pub fn load(folder: &Folder) -> io::Result<BTreeMap<Domain, Pause>> {
    Ok(folder.load(FILE)?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_restart_nor_the_owner_shortens_what_the_authority_has_asked_for() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::new(dir.path().into());
        let domain: Domain = "example.org".parse().unwrap();
        let pause = Pause::default().after_failure("too many".into(), Duration::from_hours(1));
        folder
            .save(FILE, &BTreeMap::from([(&domain, pause)]))
            .unwrap();
        let mut pause = load(&folder).unwrap().remove(&domain).unwrap();
        pause.hurry();
        assert!(pause.left() > Duration::from_mins(50));
    }
}
