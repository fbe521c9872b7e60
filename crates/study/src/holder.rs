//! A holder's part in one study. This file has all that leaves its device. specs/studies.md §3.

use crate::{
    Host, Invitation,
    answer::{self, Task},
    blocking,
    line::{Call, Hello, Line, PATIENCE, Purpose, SHORT, patience_for},
    masks::{self, Advertised},
    network,
    noise::Dice,
    sum::Sum,
    table::Table,
    terms::{self, Aggregate, Terms, Work},
};
use pocketmesh_types::{
    Bytes, DataId,
    study::{Denial, Rho, Spending},
};
use std::{io, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};

const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// It then reports anew, in case that the stream has died unnoticed.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// Registered data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Data {
    pub id: DataId,
    pub path: PathBuf,
    pub person: Option<String>,
    pub budget: Rho,
}

/// What the owner is shown. None of it is sent.
#[derive(Debug, Clone, Default)]
pub struct Status {
    pub stage: Stage,
    /// What went wrong last.
    pub trouble: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Stage {
    #[default]
    Reading,
    Paused,
    Unreached,
    Waiting,
    Answering(u32),
    Spent,
    Over,
}

/// Dropping its future ends the part at once, also within a round.
pub struct Part {
    pub host: Arc<dyn Host>,
    pub invitation: Invitation,
    pub terms: Arc<Terms>,
    /// A new budget holds from the next round on.
    pub data: watch::Receiver<Data>,
    pub status: watch::Sender<Status>,
}

async fn greet(host: &dyn Host, invitation: &Invitation, purpose: Purpose) -> io::Result<Line> {
    let greeting = async {
        let mut line = Line(host.open(invitation).await?);
        line.send(&Hello {
            study: invitation.study,
            secret: invitation.secret,
            purpose,
        })
        .await
        .map(|()| line)
    };
    timeout(PATIENCE, greeting).await?
}

/// The very terms that an invitation names. `None` if the study is over.
pub async fn fetch_terms(host: &dyn Host, invitation: &Invitation) -> io::Result<Option<String>> {
    let mut line = greet(host, invitation, Purpose::Terms).await?;
    match timeout(
        patience_for(terms::BYTES_MAX / 8),
        line.receive(terms::BYTES_MAX + SHORT),
    )
    .await??
    {
        Call::Terms(text) if terms::id_of(&text) == invitation.study => Ok(Some(text)),
        Call::Over => Ok(None),
        _ => Err(io::Error::other("it sends other terms")),
    }
}

/// Runs on another thread, and tells `work` when nobody waits for it any more.
async fn while_wanted<T: Send + 'static>(
    work: impl FnOnce(answer::GoesOn<'_>) -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let wanted = Arc::new(());
    let weak = Arc::downgrade(&wanted);
    blocking(move || work(&|| weak.strong_count() > 0))
        .await
        .map_err(|error| error.to_string())?
}

impl Part {
    fn enter(&self, stage: Stage) {
        self.status.send_modify(|it| it.stage = stage);
    }

    fn note(&self, trouble: Option<String>) {
        self.status.send_modify(|it| it.trouble = trouble);
    }

    fn spending(&self, round: u32) -> Spending {
        let Invitation {
            researcher, study, ..
        } = self.invitation;
        let data = self.data.borrow();
        Spending {
            data: data.id,
            budget: data.budget,
            study,
            researcher,
            round,
            cost: self.terms.mechanism().cost,
        }
    }

    pub async fn run(self) {
        let data = self.data.borrow().id;
        let mut table = None;
        let mut pause = RETRY_MIN;
        loop {
            let answered = self.host.last_round(data, self.invitation.study).await;
            if answered >= self.terms.rounds || self.terms.has_ended() {
                return self.enter(Stage::Over);
            }
            if self.host.may_spend(self.spending(answered + 1)).await == Err(Denial::Spent) {
                self.enter(Stage::Spent);
                // That depends on no row. The researcher may be off.
                if let Ok(mut line) = greet(&*self.host, &self.invitation, Purpose::Spent).await {
                    let _ = timeout(PATIENCE, line.receive::<Call>(SHORT)).await;
                }
                return;
            }
            if self.host.is_paused() {
                self.enter(Stage::Paused);
            } else if let Some(table) = &table {
                match self.attend(table, answered).await {
                    Ok(false) => return self.enter(Stage::Over),
                    Ok(true) => {
                        pause = RETRY_MIN;
                        continue;
                    }
                    Err(_) => self.enter(Stage::Unreached),
                }
            } else {
                let read = self.read().await;
                self.note(read.as_ref().err().cloned());
                table = read.ok();
                if table.is_some() {
                    continue;
                }
            }
            sleep(pause).await;
            pause = RETRY_MAX.min(2 * pause);
        }
    }

    async fn read(&self) -> Result<Arc<Table>, String> {
        self.enter(Stage::Reading);
        let terms = Arc::clone(&self.terms);
        let data = self.data.borrow().clone();
        let sandbox = self.host.sandbox();
        while_wanted(move |goes_on| {
            let mut table = Table::read(&data.path, &terms.columns, data.person.as_deref())?;
            answer::check_units(&terms, table.units.len())?;
            answer::prepare(&terms, &mut table, &*sandbox, goes_on).map(|()| Arc::new(table))
        })
        .await
    }

    /// Waits for a round, and takes part. Returns whether the study goes on.
    async fn attend(&self, table: &Arc<Table>, answered: u32) -> io::Result<bool> {
        let terms = &self.terms;
        let len = terms.vector_len();
        let mut line = greet(&*self.host, &self.invitation, Purpose::Attend { answered }).await?;
        self.enter(Stage::Waiting);
        let Ok(call) = timeout(WAIT_MAX, line.receive(4 * len + SHORT)).await else {
            return Ok(true);
        };
        let Call::Round { number, model } = call? else {
            return Ok(false);
        };
        let is_allowed =
            self.host.may_spend(self.spending(number)).await.is_ok() && number <= terms.rounds;
        if !is_allowed || model.len() != 4 * len || terms.has_ended() || self.host.is_paused() {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.enter(Stage::Answering(number));
        let round = timeout(
            terms.round_time() + 8 * patience_for(len),
            self.round(&mut line, table, number, &model),
        );
        if let Err(error) = round.await? {
            self.note(Some(format!("round {number} broke off: {error}")));
            sleep(RETRY_MIN).await;
        }
        Ok(true)
    }

    async fn round(
        &self,
        line: &mut Line,
        table: &Arc<Table>,
        number: u32,
        model: &[u8],
    ) -> io::Result<()> {
        let Invitation {
            researcher, study, ..
        } = self.invitation;
        let key = self.host.key();
        let mechanism = self.terms.mechanism();
        let _turn = self.host.take_turn().await;
        let advertised = Advertised::new(
            key,
            masks::context(study, number, model),
            &mut Dice::secret(),
        );
        line.send(&advertised.advert).await?;
        let mut shared = None;
        if self.terms.aggregate == Aggregate::Masked {
            let adverts = line.receive(SHORT).await?;
            let (state, envelopes) = advertised
                .share(adverts, self.terms.min_holders, &mut Dice::secret())
                .map_err(io::Error::other)?;
            line.send(&envelopes).await?;
            shared = Some(state);
        }
        let envelopes = line.receive(SHORT).await?;

        self.host
            .spend(self.spending(number))
            .await
            .map_err(io::Error::other)?;
        let is_foreign = matches!(self.terms.work, Work::Program(_));
        let seclusion = if is_foreign {
            Some(self.host.seclude().await)
        } else {
            None
        };
        // From here on, times depend on the data or on the noise.
        let deadline = Instant::now() + self.terms.round_time();
        let cover = blocking(move || {
            let mut cover = mechanism.noise(&mut Dice::secret());
            shared
                .map(|it| it.mask(&envelopes, &mut cover))
                .transpose()
                .map(|masked| (cover, masked))
        });
        let (mut answer, masked) = cover.await?.map_err(io::Error::other)?;
        answer.add(&self.sum(table, network::from_bytes(model), deadline).await);
        let answer = Bytes(answer.to_bytes());
        if self.terms.epsilon.is_some() {
            sleep_until(deadline).await;
        }
        drop(seclusion);
        line.send(&answer).await?;

        let survivors = line.receive(SHORT).await?;
        self.host.bill(study, researcher, self.terms.price).await;
        let Some(masked) = masked else {
            return Ok(());
        };
        let (confirmed, signature) = masked.confirm(key, survivors).map_err(io::Error::other)?;
        line.send(&signature).await?;
        let shares = confirmed
            .reveal(&line.receive(SHORT).await?)
            .map_err(io::Error::other)?;
        line.send(&shares).await?;
        // A stream that is dropped may lose what is still on its way.
        line.receive::<bool>(SHORT).await.map(drop)
    }

    /// It cannot fail, because silence would be an answer too. Without a result it is zeros.
    async fn sum(&self, table: &Arc<Table>, model: Vec<f32>, deadline: Instant) -> Sum {
        let terms = Arc::clone(&self.terms);
        let table = Arc::clone(table);
        let sandbox = self.host.sandbox();
        let work = while_wanted(move |goes_on| {
            Task {
                terms: &terms,
                table: &table,
                units: &table.units,
                model: &model,
                goes_on,
            }
            .run(&*sandbox, &mut Dice::secret())
        });
        match timeout_at(deadline, work)
            .await
            .unwrap_or(Err("this device is too slow for the time of a round".into()))
        {
            Ok(summed) => {
                self.note(summed.failed.map(|(units, why)| {
                    format!(
                        "the program failed for {units} rows or persons, \
                         which count as zeros: {why}"
                    )
                }));
                summed.sum
            }
            Err(why) => {
                self.note(Some(format!("its last answer had none of the data: {why}")));
                self.terms.mechanism().zeros()
            }
        }
    }
}
