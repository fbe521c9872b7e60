//! Gets the answer to one question, and decides what it rests on. specs/protocol/sharing.md §5.
//!
//! A holder of another owner computes the same answer at the same time, and sends only its hash. It
//! never sees the first answer, so it cannot agree without doing the work.

use super::choices::Choice;
use super::exchange::{self, Vote};
use super::live::Live;
use super::receipts::{Receipt, Receipts};
use super::routing::{Rival, Route, Seat};
use crate::{Delivery, lines, message::Question};
use futures::future::{Either, select};
use pocketmesh_api::sharing::{AskUpdate, Assurance, Basis};
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_types::Credits;
use std::{pin::pin, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// The pauses between attempts while no holder answers.
const PAUSES_S: [u64; 4] = [1, 2, 4, 8];
/// A finished answer waits for its check for this long, or for three times its own time.
const CHECK_WITHIN: Duration = Duration::from_secs(60);
/// So often it waits again, if the check has moved in a queue meanwhile.
const EXTENSIONS_MAX: u32 = 8;

pub struct Round<'a> {
    pub route: Route<'a>,
    pub choice: &'a Choice,
    pub question: &'a Question,
    pub receipts: &'a Receipts,
    pub live: &'a Live,
}

pub struct Verdict {
    pub answer: Vote,
    /// The same output from another owner.
    check: Option<Vote>,
    outvoted: Vec<Vote>,
    tokens: u64,
}

impl Round<'_> {
    pub async fn run(&self) -> Answer<Verdict> {
        let mut pauses = PAUSES_S.into_iter();
        loop {
            while let Some(seat) = self.route.pick(&[]).await {
                if let Some((answer, check)) = self.attempt(seat).await {
                    return self.decide(answer, check).await;
                }
                // Only the sandbox would write the same tokens again.
                if self.choice.model.file().is_none() && self.live.has_shown() {
                    return Err(self.route.failure("broke off its answer"));
                }
            }
            match pauses.next() {
                Some(pause) if self.route.forgive() => sleep(Duration::from_secs(pause)).await,
                _ => return Err(self.route.failure("cannot answer")),
            }
        }
    }

    pub fn receipt(&self, vote: &Vote) -> Receipt {
        Receipt {
            model: self.choice.model,
            input: self.question.input.clone(),
            claim: vote.claim.clone(),
        }
    }

    /// `None` if this holder has failed.
    async fn attempt(&self, seat: Seat<'_>) -> Option<(Vote, Option<Vote>)> {
        let began = Instant::now();
        let standing = seat.standing.clone();
        let rivals = [(seat.peer, &standing)];
        let answer = pin!(self.ask(seat, true, self.live));
        if standing.is_trusted || self.choice.model.file().is_none() {
            return Some((answer.await?, None));
        }
        let checker = Live::default();
        match select(answer, pin!(self.ask_another(&rivals, false, &checker))).await {
            Either::Left((answer, check)) => {
                let limit = CHECK_WITHIN.max(3 * began.elapsed());
                Some((answer?, await_check(check, &checker, limit).await))
            }
            Either::Right((check, answer)) => Some((answer.await?, check)),
        }
    }

    /// If two holders differ, further owners are asked until two agree.
    async fn decide(&self, answer: Vote, check: Option<Vote>) -> Answer<Verdict> {
        let mut votes = match check {
            Some(check) if !check.agrees_with(&answer) => vec![answer, check],
            check => return Ok(self.verdict(answer, check, Vec::new())),
        };
        loop {
            let rivals = Vec::from_iter(votes.iter().map(|vote| (vote.peer(), &vote.standing)));
            let Some(next) = self.ask_another(&rivals, true, &Live::default()).await else {
                return Err(self.dispute(&votes).await);
            };
            if let Some(ally) = votes.iter().position(|vote| vote.agrees_with(&next)) {
                let check = votes.remove(ally);
                return Ok(self.verdict(next, Some(check), votes));
            }
            votes.push(next);
        }
    }

    fn verdict(&self, answer: Vote, check: Option<Vote>, outvoted: Vec<Vote>) -> Verdict {
        let holders = [&answer].into_iter().chain(&check).map(Vote::peer);
        self.route.remember(holders.collect());
        let tokens = lines::tokens(&self.question.input, &answer.output);
        Verdict {
            tokens: tokens.expect("the exchange has checked the output"),
            answer,
            check,
            outvoted,
        }
    }

    /// One holder's word against another's blames nobody, and is no answer.
    async fn dispute(&self, votes: &[Vote]) -> Failure {
        let mut sides = Vec::new();
        for vote in votes {
            let receipt = self.receipts.keep_disputed(self.receipt(vote)).await;
            sides.push(format!("{} (job {})", vote.standing.name, receipt.short()));
        }
        let advice = if votes.iter().all(|it| it.is_comparable_with(&votes[0])) {
            "`pocketmesh receipts export JOB --task 0 -o FILE` lets anybody with the model see who \
             is right"
        } else {
            "they state different releases of pocketmesh"
        };
        let message = format!(
            "{} gave different answers, and no host of another owner can decide: {advice}; \
             `pocketmesh model use {} --only HOST` picks one",
            sides.join(" and "),
            self.choice.name
        );
        Failure::new(Code::NoResult, message)
    }

    async fn ask_another(
        &self,
        rivals: &[Rival<'_>],
        wants_output: bool,
        live: &Live,
    ) -> Option<Vote> {
        loop {
            let seat = self.route.pick(rivals).await?;
            if let Some(vote) = self.ask(seat, wants_output, live).await {
                return Some(vote);
            }
        }
    }

    async fn ask(&self, seat: Seat<'_>, wants_output: bool, live: &Live) -> Option<Vote> {
        let peer = seat.peer;
        let question = Question {
            price_max: self.choice.holders[&peer].price,
            wants_output,
            ..self.question.clone()
        };
        let vote = exchange::ask(seat, &self.choice.model, question, live).await;
        vote.map_err(|fault| self.route.note(peer, fault)).ok()
    }
}

async fn await_check(
    mut check: impl Future<Output = Option<Vote>> + Unpin,
    checker: &Live,
    limit: Duration,
) -> Option<Vote> {
    for _ in 0..=EXTENSIONS_MAX {
        let place = checker.place();
        match timeout(limit, &mut check).await {
            Ok(vote) => return vote,
            Err(_) if checker.place() == place => break,
            Err(_) => {}
        }
    }
    None
}

impl Verdict {
    /// The answers that two other owners have contradicted with the same program.
    pub fn refuted(&self) -> Vec<&Vote> {
        let is_refuted = |vote: &&Vote| self.majority().all(|it| it.is_comparable_with(vote));
        self.outvoted.iter().filter(is_refuted).collect()
    }

    /// Only the holders that gave the final answer are paid.
    pub fn deliveries(&self) -> Vec<Delivery> {
        let deliveries = self.majority().map(|vote| Delivery {
            peer: vote.peer(),
            model: vote.claim.body.model,
            tokens: self.tokens,
            price: vote.claim.body.price,
        });
        deliveries.collect()
    }

    pub fn into_update(self) -> AskUpdate {
        let assurance = if self.answer.claim.body.execution.is_none() {
            Assurance::Unchecked
        } else if self.check.is_some() {
            Assurance::Checked
        } else if self.answer.standing.is_trusted {
            Assurance::Trusted
        } else {
            Assurance::Signed
        };
        let lines = Vec::from_iter(lines::answers(&self.answer.output).map(String::from));
        let answers = lines.len() as u64;
        let prices = self.majority().map(|it| u128::from(it.claim.body.price));
        let nano = prices.sum::<u128>() * u128::from(self.tokens);
        let name = |vote: &Vote| vote.standing.name.clone();
        let basis = Basis {
            assurance,
            summary: String::new(),
            answered_by: [name(&self.answer)].into(),
            checked_by: self.check.iter().map(name).collect(),
            outvoted: self.outvoted.iter().map(name).collect(),
            answers,
            unchecked: if assurance < Assurance::Trusted {
                answers
            } else {
                0
            },
            cost: Credits(nano.saturating_mul(Credits::NANO.0)),
        };
        let basis = basis.summarised();
        AskUpdate::Answered { lines, basis }
    }

    fn majority(&self) -> impl Iterator<Item = &Vote> {
        [&self.answer].into_iter().chain(&self.check)
    }
}
