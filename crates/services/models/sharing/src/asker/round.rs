//! Gets the votes on one question, as the judge demands. specs/protocol/sharing.md §5.
//!
//! A holder of another owner computes the same answer at the same time, and sends only its hash. It
//! never sees the first answer, so it cannot agree without doing the work.

use super::choices::Choice;
use super::exchange::{self, Vote};
use super::live::Live;
use super::receipts::{Receipt, Receipts};
use super::routing::{Route, Seat};
use crate::message::{Call, Question, RESUME_WITHIN};
use crate::{Delivery, lines};
use futures::future::{Either, select};
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_models_api::sharing::{AskUpdate, Assurance, Basis, ServerRoute};
use pocketmesh_types::Credits;
use pocketmesh_types::answers::{self, Judge, Tally, Voter};
use std::{pin::pin, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// The pauses between attempts while no holder answers.
const PAUSES_S: [u64; 4] = [1, 2, 4, 8];
/// A finished answer waits for its check for this long, or for three times its own time.
const CHECK_WITHIN: Duration = Duration::from_secs(60);
/// So often it waits again, if the check has moved in a queue meanwhile.
const EXTENSIONS_MAX: u32 = 8;

pub struct Round<'a> {
    pub judge: &'a dyn Judge,
    pub route: Route<'a>,
    pub choice: &'a Choice,
    pub question: &'a Question,
    /// Set if the question is a client's request.
    pub server_route: Option<ServerRoute>,
    pub receipts: &'a Receipts,
    pub live: &'a Live,
}

/// The judge's verdict, with the votes that it names.
pub struct Verdict {
    votes: Vec<Vote>,
    decided: answers::Verdict,
    tokens: u64,
}

impl Round<'_> {
    pub async fn run(&self) -> Answer<Verdict> {
        let mut pauses = Vec::from(PAUSES_S).into_iter();
        let mut has_broken_off = false;
        // Somebody has waited for these holders in vain just now.
        let is_hopeless = self.route.are_all_away();
        loop {
            while let Some(seat) = self.route.pick(&[]).await {
                if let Some(votes) = self.attempt(seat).await {
                    return self.decide(votes).await;
                }
                // Only the sandbox would write the same tokens again.
                if self.choice.model.file().is_none() && self.live.has_shown() {
                    return Err(self.route.failure("broke off its answer"));
                }
            }
            // A begun answer outlasts an outage, as a call does.
            if self.live.has_shown() && !std::mem::replace(&mut has_broken_off, true) {
                let pause = PAUSES_S[2];
                pauses = vec![pause; (RESUME_WITHIN.as_secs() / pause / 2) as usize].into_iter();
            }
            match pauses.next() {
                Some(pause) if (has_broken_off || !is_hopeless) && self.route.forgive() => {
                    sleep(Duration::from_secs(pause)).await;
                }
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

    /// The answer, and its check if there is one. `None` if this holder has failed.
    async fn attempt(&self, seat: Seat<'_>) -> Option<Vec<Vote>> {
        let began = Instant::now();
        let first = [seat.standing.voter(seat.peer)];
        let answer = pin!(self.ask(seat, true, self.live));
        let is_replayable = self.choice.model.file().is_some();
        if !self.judge.needs_check(&first[0], is_replayable) {
            return Some(vec![answer.await?]);
        }
        let checker = Live::default();
        let check = pin!(self.ask_another(&first, false, &checker));
        let (answer, check) = match select(answer, check).await {
            Either::Left((answer, check)) => {
                let limit = CHECK_WITHIN.max(3 * began.elapsed());
                (answer?, await_check(check, &checker, limit).await)
            }
            Either::Right((check, answer)) => (answer.await?, check),
        };
        Some([answer].into_iter().chain(check).collect())
    }

    /// Asks further holders until the judge has a verdict.
    async fn decide(&self, mut votes: Vec<Vote>) -> Answer<Verdict> {
        loop {
            let counted = Vec::from_iter(votes.iter().map(Vote::counted));
            let tally = self.judge.tally(&counted);
            tracing::debug!(
                model = self.choice.name,
                ?tally,
                "counted the votes on an answer"
            );
            if let Tally::Final(decided) = tally {
                return Ok(self.verdict(votes, decided));
            }
            let voters = Vec::from_iter(counted.iter().map(|it| it.voter));
            match self.ask_another(&voters, true, &Live::default()).await {
                Some(vote) => votes.push(vote),
                None => return Err(self.dispute(&votes).await),
            }
        }
    }

    fn verdict(&self, votes: Vec<Vote>, decided: answers::Verdict) -> Verdict {
        let holders = decided.paid.iter().map(|&index| votes[index].peer());
        self.route.remember(holders.collect());
        let tokens = lines::tokens(&self.question.input, &votes[decided.answer].output);
        Verdict {
            tokens: tokens.expect("the exchange has checked the output"),
            votes,
            decided,
        }
    }

    /// One holder's word against another's blames nobody, and is no answer.
    async fn dispute(&self, votes: &[Vote]) -> Failure {
        let mut sides = Vec::new();
        for vote in votes {
            let receipt = self.receipts.keep_disputed(self.receipt(vote)).await;
            sides.push(format!("{} (job {})", vote.standing.name, receipt.short()));
        }
        let program = votes[0].counted().program;
        let advice = if votes.iter().all(|it| it.counted().program == program) {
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

    async fn ask_another(&self, rivals: &[Voter], wants_output: bool, live: &Live) -> Option<Vote> {
        loop {
            let seat = self.route.pick(rivals).await?;
            if let Some(vote) = self.ask(seat, wants_output, live).await {
                return Some(vote);
            }
        }
    }

    async fn ask(&self, seat: Seat<'_>, wants_output: bool, live: &Live) -> Option<Vote> {
        let peer = seat.peer;
        let terms = &self.choice.holders[&peer];
        let is_of_server = self.choice.model.file().is_none();
        let call = is_of_server.then(|| Call {
            model: self.question.model,
            fingerprint: terms.facts.as_ref().and_then(|facts| facts.fingerprint),
            route: self.server_route,
            defaults: self.question.defaults.clone(),
            input_len: self.question.input.len() as u32,
        });
        let call = call.map(|call| (self.route.callee(peer), call));
        let question = Question {
            price_max: terms.price,
            wants_output,
            ..self.question.clone()
        };
        let vote = exchange::ask(seat, &self.choice.model, question, call, live).await;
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
    pub fn answer(&self) -> &Vote {
        &self.votes[self.decided.answer]
    }

    pub fn refuted(&self) -> impl Iterator<Item = &Vote> {
        self.decided.refuted.iter().map(|&index| &self.votes[index])
    }

    pub fn deliveries(&self) -> Vec<Delivery> {
        let deliveries = self.paid().map(|vote| Delivery {
            peer: vote.peer(),
            model: vote.claim.body.model,
            tokens: self.tokens,
            price: vote.claim.body.price,
        });
        deliveries.collect()
    }

    pub fn into_update(self) -> AskUpdate {
        let answer = self.answer();
        let check = self.decided.check.map(|index| &self.votes[index]);
        let assurance = if answer.claim.body.execution.is_none() {
            Assurance::Unchecked
        } else if check.is_some() {
            Assurance::Checked
        } else if answer.standing.is_trusted {
            Assurance::Trusted
        } else {
            Assurance::Signed
        };
        let lines = Vec::from_iter(lines::answers(&answer.output).map(lines::unpacked));
        let is_outvoted = |vote: &&Vote| vote.claim.body.output != answer.claim.body.output;
        let answers = lines.len() as u64;
        let prices = self.paid().map(|it| u128::from(it.claim.body.price));
        let nano = prices.sum::<u128>() * u128::from(self.tokens);
        let name = |vote: &Vote| vote.standing.name.clone();
        let basis = Basis {
            assurance,
            summary: String::new(),
            answered_by: [name(answer)].into(),
            checked_by: check.into_iter().map(name).collect(),
            outvoted: self.votes.iter().filter(is_outvoted).map(name).collect(),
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

    fn paid(&self) -> impl Iterator<Item = &Vote> {
        self.decided.paid.iter().map(|&index| &self.votes[index])
    }
}
