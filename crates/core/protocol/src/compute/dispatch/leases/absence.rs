//! Whether a job waits for all of its workers, because this device may have lost its line.
//! specs/protocol/leases.md §2.

use super::heartbeats::MISSED_AFTER;
use core::time::Duration;
use pocketmesh_types::{Instant, limits};

/// The time for workers to come back once our line works: a relay has to be found again, and each
/// worker dials once in a heartbeat. It also exceeds the time in which a dead connection is closed.
const RETURN_WITHIN: Duration = Duration::from_secs(30);

/// Who has been heard since a wait began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contact {
    /// No peer is connected, apart from silent workers.
    Nobody,
    /// Some peer is, so our line may work. Workers are still missing.
    Somebody,
    AllWorkers,
}

/// The wait of a job whose workers have all vanished at once.
///
/// Meanwhile their leases, assignments and draws stay as they are. So it does not matter who comes
/// back first.
#[derive(Debug, Default)]
pub struct Absence {
    /// When the last wait began.
    began: Option<Instant>,
    /// What the current wait has found, and since when.
    contact: Option<(Contact, Instant)>,
}

impl Absence {
    pub fn begin(&mut self, now: Instant) {
        self.began = Some(now);
        self.contact = Some((Contact::Nobody, now));
    }

    pub fn end(&mut self) {
        self.contact = None;
    }

    /// When the current wait began. `None` if the job does not wait.
    pub fn since(&self) -> Option<Instant> {
        self.contact.and(self.began)
    }

    /// Whether our line seems to work again, and workers are still missing.
    pub fn is_returning(&self) -> bool {
        matches!(self.contact, Some((Contact::Somebody, _)))
    }

    /// Whether a task that was `assigned` then may have waited for our line.
    pub fn has_delayed(&self, assigned: Instant) -> bool {
        self.began.is_some_and(|began| assigned <= began)
    }

    /// Ends the wait if its time is up.
    pub fn review(&mut self, now: Instant, contact: Contact) {
        let (Some(began), Some((before, since))) = (self.began, self.contact) else {
            return;
        };
        let since = if contact == before { since } else { now };
        let patience = match contact {
            Contact::Nobody => limits::ABSENCE_MAX,
            Contact::Somebody => RETURN_WITHIN,
            // The last one still has to answer what we have asked again.
            Contact::AllWorkers => MISSED_AFTER,
        };
        let is_over = now.since(since) >= patience || now.since(began) >= limits::ABSENCE_MAX;
        self.contact = (!is_over).then_some((contact, since));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second in which a wait ends, if the contact changes at these seconds.
    fn end_of(changes: &[(u64, Contact)]) -> u64 {
        let mut absence = Absence::default();
        absence.begin(Instant::default());
        let ends = |&second: &u64| {
            let change = changes.iter().rfind(|(at, _)| *at <= second);
            let now = Instant::default() + Duration::from_secs(second);
            absence.review(now, change.map_or(Contact::Nobody, |it| it.1));
            absence.since().is_none()
        };
        (0..10_000).find(ends).unwrap()
    }

    #[test]
    fn the_time_to_come_back_begins_when_our_line_works() {
        use Contact::{AllWorkers, Nobody, Somebody};
        assert_eq!(end_of(&[]), 600);
        assert_eq!(end_of(&[(0, Somebody)]), 30);
        assert_eq!(end_of(&[(0, Somebody), (22, Nobody), (100, Somebody)]), 130);
        assert_eq!(end_of(&[(100, Somebody), (105, AllWorkers)]), 111);
        assert_eq!(end_of(&[(590, Somebody)]), 600);
    }
}
