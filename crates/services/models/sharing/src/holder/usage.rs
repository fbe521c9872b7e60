//! How much each person has used each share. specs/protocol/sharing.md §3.

use parking_lot::Mutex;
use pocketmesh_io::{OnDamage, StateFile, atomic_file, blocking};
use pocketmesh_models_api::sharing::FriendUsage;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const DAY_MS: u64 = 86_400_000;
/// In an open mesh, anybody can make new keys. Those beyond this number share one account.
const PERSONS_MAX: usize = 1024;
const OTHERS: &str = "(others)";
/// A batch ends many questions in a second. A kill loses the counts of this time.
const SAVE_AFTER: Duration = Duration::from_secs(1);

/// By the names of shares, and then of persons.
type Accounts = BTreeMap<String, BTreeMap<String, Account>>;

/// Clones share all state.
#[derive(Clone)]
pub struct Usage(Arc<Inner>);

struct Inner {
    folder: PathBuf,
    state: Mutex<State>,
    /// Held from copying the accounts to writing them.
    saving: Mutex<()>,
}

struct State {
    accounts: Accounts,
    is_saved: bool,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Account {
    requests: u64,
    tokens: u64,
    /// The last day with a request, since 1970, and the tokens of that day.
    day: u64,
    tokens_of_day: u64,
}

impl Usage {
    /// `folder` is that of the service. This blocks.
    pub fn load(folder: &Path) -> Self {
        let state = State {
            accounts: file(folder).load().unwrap_or_default(),
            is_saved: true,
        };
        Self(Arc::new(Inner {
            folder: folder.into(),
            state: state.into(),
            saving: Mutex::default(),
        }))
    }

    pub fn add(&self, share: &str, person: &str, tokens: u64) {
        let mut state = self.0.state.lock();
        let accounts = state.accounts.entry(share.into()).or_default();
        let name = account_of(accounts, person).into();
        let account = accounts.entry(name).or_default();
        *account = Account {
            requests: account.requests + 1,
            tokens: account.tokens.saturating_add(tokens),
            day: today(),
            tokens_of_day: account.tokens_today().saturating_add(tokens),
        };
        self.save_soon(&mut state);
    }

    pub fn tokens_today(&self, share: &str, person: &str) -> u64 {
        let state = self.0.state.lock();
        let accounts = state.accounts.get(share);
        let account = accounts.and_then(|all| all.get(account_of(all, person)));
        account.map_or(0, Account::tokens_today)
    }

    pub fn of(&self, share: &str) -> Vec<FriendUsage> {
        let state = self.0.state.lock();
        let accounts = state.accounts.get(share).into_iter().flatten();
        let view = |(who, account): (&String, &Account)| FriendUsage {
            who: who.clone(),
            requests: account.requests,
            tokens: account.tokens,
            tokens_today: account.tokens_today(),
        };
        accounts.map(view).collect()
    }

    /// Forgets the usage of a share that has ended.
    pub fn forget(&self, share: &str) {
        let mut state = self.0.state.lock();
        if state.accounts.remove(share).is_some() {
            self.save_soon(&mut state);
        }
    }

    fn save_soon(&self, state: &mut State) {
        if std::mem::take(&mut state.is_saved) {
            let inner = Arc::downgrade(&self.0);
            pocketmesh_io::spawn(async move {
                tokio::time::sleep(SAVE_AFTER).await;
                blocking(move || inner.upgrade().map(|it| it.save())).await;
            });
        }
    }
}

impl Inner {
    /// Writes what has changed. This blocks.
    fn save(&self) {
        let _saving = self.saving.lock();
        let mut state = self.state.lock();
        if std::mem::replace(&mut state.is_saved, true) {
            return;
        }
        let accounts = state.accounts.clone();
        drop(state);
        let folder = &self.folder;
        let saved = atomic_file::create_folder(folder).and_then(|()| file(folder).save(&accounts));
        if let Err(error) = saved {
            tracing::warn!(%error, "failed to save the usage of shared models");
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.save();
    }
}

impl Account {
    fn tokens_today(&self) -> u64 {
        if self.day == today() {
            self.tokens_of_day
        } else {
            0
        }
    }
}

fn account_of<'a>(accounts: &BTreeMap<String, Account>, person: &'a str) -> &'a str {
    if accounts.len() < PERSONS_MAX || accounts.contains_key(person) {
        person
    } else {
        OTHERS
    }
}

fn today() -> u64 {
    pocketmesh_io::now().0 / DAY_MS
}

/// Damage gives each friend one more day's tokens at most, which is better than stopping all.
fn file(folder: &Path) -> StateFile<Accounts> {
    StateFile::new(folder.join("usage.json"), OnDamage::Reset)
}
