//! The holders of one model, and an asker that does what its judge says.

use pocketmesh_sim::rng::SimRng;
use pocketmesh_types::answers::{Judge, Tally, Verdict, Vote, Voter};
use pocketmesh_types::{Hash, Output, PeerId, Prefix};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conduct {
    Honest,
    /// It is honest too, but its program writes another text.
    OtherRelease,
    /// All devices of its owner tell the same lie.
    Lies,
}

#[derive(Debug, Clone, Copy)]
pub struct Host {
    pub voter: Voter,
    pub conduct: Conduct,
}

/// What has become of one question.
pub struct Question {
    /// All that could have answered.
    pub present: Vec<Host>,
    /// Those that have, in their order.
    pub asked: Vec<Host>,
    pub verdict: Option<Verdict>,
}

pub struct World {
    rng: SimRng,
    /// Those that are not convicted.
    holders: Vec<Host>,
}

impl Host {
    pub fn vote(&self) -> Vote {
        let text = match self.conduct {
            Conduct::Lies => format!("a lie of {:?}", self.voter.owner),
            conduct => format!("{conduct:?}"),
        };
        let release = u8::from(self.conduct == Conduct::OtherRelease);
        Vote {
            voter: self.voter,
            output: Output::of(text.as_bytes()),
            program: Some(Hash([release; 32])),
        }
    }
}

impl World {
    pub fn new(seed: u64) -> Self {
        let mut rng = SimRng::new(seed, "answers");
        let count = 1 + rng.index(8) as u8;
        let mut holder = |number| {
            let conducts = [Conduct::OtherRelease, Conduct::Lies, Conduct::Lies];
            let conduct = conducts
                .get(rng.index(7))
                .copied()
                .unwrap_or(Conduct::Honest);
            let voter = Voter {
                peer: PeerId([number; 32]),
                owner: Some(Prefix::V4([rng.index(5) as u8; 3])),
                is_trusted: rng.index(10) == 0,
            };
            Host { voter, conduct }
        };
        let holders = (0..count).map(&mut holder).collect();
        Self { rng, holders }
    }

    pub fn ask(&mut self, judge: &dyn Judge) -> Question {
        let mut present = Vec::new();
        for &holder in &self.holders {
            if self.rng.index(5) > 0 {
                present.insert(self.rng.index(present.len() + 1), holder);
            }
        }
        let mut question = Question {
            asked: Vec::from_iter(present.first().copied()),
            present,
            verdict: None,
        };
        let Some(first) = question.asked.first() else {
            return question;
        };
        if judge.needs_check(&first.voter, true) {
            question.ask_another(judge);
        }
        question.verdict = loop {
            match judge.tally(&Vec::from_iter(question.asked.iter().map(Host::vote))) {
                Tally::Final(verdict) => break Some(verdict),
                Tally::Undecided if question.ask_another(judge) => {}
                Tally::Undecided => break None,
            }
        };
        for &index in question.verdict.iter().flat_map(|it| &it.refuted) {
            let convict = question.asked[index].voter;
            self.holders.retain(|it| it.voter != convict);
        }
        question
    }
}

impl Question {
    /// Returns whether there was one.
    fn ask_another(&mut self, judge: &dyn Judge) -> bool {
        let earlier = Vec::from_iter(self.asked.iter().map(|it| it.voter));
        let is_free =
            |it: &&Host| !earlier.contains(&it.voter) && judge.may_vote(&it.voter, &earlier);
        let next = self.present.iter().find(is_free).copied();
        self.asked.extend(next);
        next.is_some()
    }
}
