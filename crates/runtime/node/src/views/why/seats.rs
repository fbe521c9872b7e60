//! Who ran the last tasks of our jobs, what each of them said, and when.

use super::grid;
use pocketmesh_api::{SeatRow, SeatVerdict, TaskSeats, TaskStage};
use pocketmesh_io::now;
use pocketmesh_protocol::{FinalTask, compute::job::view::JobView};
use pocketmesh_types::{JobId, Outcome, PeerId, TaskIndex, limits};
use std::collections::{HashMap, VecDeque};

/// The tasks that are kept, of all jobs together. With two seats each, they take under 2 MiB.
const TASKS_MAX: usize = 4096;
/// The seats that are kept of one task: its replicas, and a few that replace or check them.
const SEATS_MAX: usize = limits::REPLICAS_MAX as usize + 4;

/// A task of one of our jobs.
type Key = (TaskIndex, JobId);

/// The seats of the tasks that were handed out last.
///
/// Only this peer adds a seat. A worker can fill in its own, once.
#[derive(Debug, Default)]
pub struct Seats {
    tasks: HashMap<Key, Vec<SeatRow>>,
    /// The oldest first.
    order: VecDeque<Key>,
}

impl Seats {
    /// A worker gets a task, or this device begins it.
    pub fn on_assigned(&mut self, job: JobView<'_>, task: TaskIndex, worker: PeerId) {
        let seat = SeatRow {
            audit: grid::is_audited(job, task),
            assigned: Some(now()),
            ..seat_of(worker)
        };
        self.add((task, job.id()), seat);
    }

    fn add(&mut self, key: Key, seat: SeatRow) {
        let seats = self.tasks.entry(key).or_insert_with(|| {
            self.order.push_back(key);
            Vec::with_capacity(2)
        });
        // A task is assigned again when its worker reconnects.
        if seats.len() < SEATS_MAX && seats.iter().all(|known| known.worker != seat.worker) {
            seats.push(seat);
        }
        if self.order.len() > TASKS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.tasks.remove(&oldest);
        }
    }

    /// A peer commits to an outcome.
    pub fn on_committed(&mut self, key: Key, worker: PeerId) {
        if let Some(seat) = self.unclaimed(key, worker) {
            seat.committed.get_or_insert_with(now);
        }
    }

    /// A peer claims an outcome, or this device has computed one.
    pub fn on_claimed(&mut self, key: Key, worker: PeerId, outcome: &Outcome) {
        if let Some(seat) = self.unclaimed(key, worker) {
            seat.claimed = Some(now());
            seat.digest = Some(outcome.digest());
        }
    }

    fn unclaimed(&mut self, key: Key, worker: PeerId) -> Option<&mut SeatRow> {
        let mut seats = self.tasks.get_mut(&key)?.iter_mut();
        seats.find(|seat| seat.worker == worker && seat.claimed.is_none())
    }

    /// The seats of a task, with what the protocol and the task's stored result add to them.
    pub fn of(
        &self,
        me: PeerId,
        job: JobView<'_>,
        task: TaskIndex,
        stage: TaskStage,
        stored: Option<FinalTask>,
    ) -> TaskSeats {
        let ballot = job.task_states().get(&task);
        let seated = ballot
            .iter()
            .flat_map(|ballot| ballot.assignments().values());
        let own = ballot.filter(|ballot| ballot.is_checking()).map(|_| me);
        let present: Vec<PeerId> = seated.map(|seat| seat.worker).chain(own).collect();
        let digest = stored
            .as_ref()
            .and_then(|stored| Some(stored.outcome?.digest()));
        let authors = stored.map(|stored| stored.workers).unwrap_or_default();

        let mut seats = self
            .tasks
            .get(&(task, job.id()))
            .cloned()
            .unwrap_or_default();
        for &worker in authors.iter().chain(&present) {
            if seats.iter().all(|seat| seat.worker != worker) {
                let digest = digest.filter(|_| authors.contains(&worker));
                // Only an older seat can have been forgotten.
                seats.insert(
                    0,
                    SeatRow {
                        digest,
                        ..seat_of(worker)
                    },
                );
            }
        }
        let digest = digest.filter(|_| stage == TaskStage::Final);
        for seat in &mut seats {
            seat.verdict = match (seat.digest, digest) {
                (None, _) if job.is_running() && present.contains(&seat.worker) => {
                    SeatVerdict::Running
                }
                (None, _) => SeatVerdict::Left,
                (Some(claimed), Some(right)) if claimed != right => SeatVerdict::Refuted,
                // A result that was final before its worker was excluded stays so.
                (_, Some(_)) if authors.contains(&seat.worker) => SeatVerdict::Agreed,
                _ if job.is_excluded(&seat.worker) => SeatVerdict::Void,
                (_, Some(_)) => SeatVerdict::Agreed,
                (_, None) => SeatVerdict::Pending,
            };
        }
        TaskSeats {
            stage,
            digest,
            seats,
        }
    }
}

fn seat_of(worker: PeerId) -> SeatRow {
    SeatRow {
        worker,
        audit: false,
        assigned: None,
        committed: None,
        claimed: None,
        digest: None,
        verdict: SeatVerdict::Running,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::Hash;

    #[test]
    fn only_the_last_tasks_and_their_first_seats_are_kept() {
        let job = JobId(Hash([1; 32]));
        let mut seats = Seats::default();
        for task in 0..5000 {
            seats.add((task, job), seat_of(PeerId([0; 32])));
        }
        for name in 0..=u8::MAX {
            seats.add((4999, job), seat_of(PeerId([name; 32])));
        }
        assert_eq!(seats.tasks.len(), TASKS_MAX);
        assert_eq!(seats.tasks[&(4999, job)].len(), SEATS_MAX);
    }
}
