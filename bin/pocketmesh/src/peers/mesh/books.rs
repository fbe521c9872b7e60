//! The accounts of all peers of a local mesh side by side: who worked for whom, and who owes whom.
//! What one peer is owed, another must owe.

use super::Mesh;
use pocketmesh_api::{Wallet, wallet::GET_WALLET};
use pocketmesh_cli::format::{
    quantity::{nano, signed},
    spending::REDEEMABLE,
    table::Table,
};
use pocketmesh_types::Credits;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long the last payments may take to arrive. The accounts of two peers agree only when the
/// payee has its voucher.
const AGREE_WITHIN: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(100);

/// The accounts of all peers that answered.
#[derive(Debug)]
pub struct Books {
    /// With the index of the peer.
    wallets: Vec<(usize, Wallet)>,
    /// The number of peers that did not answer.
    missing: usize,
}

impl Mesh {
    /// Collects the accounts of all peers. Retries until they agree or `AGREE_WITHIN` has passed.
    pub async fn books(&self) -> Books {
        let until = Instant::now() + AGREE_WITHIN;
        loop {
            let books = self.collect().await;
            if books.agree() || Instant::now() > until {
                return books;
            }
            sleep(POLL).await;
        }
    }

    async fn collect(&self) -> Books {
        let clients = self.peers().iter().map(|peer| &peer.client);
        let answers =
            futures::future::join_all(clients.map(|client| client.call(GET_WALLET, ()))).await;
        let missing = answers.iter().filter(|answer| answer.is_err()).count();
        let wallets = answers
            .into_iter()
            .enumerate()
            .filter_map(|(index, answer)| Some((index, answer.ok()?)));
        Books {
            wallets: wallets.collect(),
            missing,
        }
    }
}

impl Books {
    /// Whether, for every pair of these peers, the one is owed exactly what the other owes.
    pub fn agree(&self) -> bool {
        self.missing == 0
            && self.wallets.iter().all(|(_, one)| {
                one.accounts.iter().all(|account| {
                    let other = self
                        .wallets
                        .iter()
                        .find(|(_, wallet)| wallet.peer == account.peer);
                    // The books of a peer that has joined from elsewhere are not ours to read.
                    let Some((_, other)) = other else { return true };
                    let theirs = other.accounts.iter().find(|row| row.peer == one.peer);
                    let none = Credits::default();
                    let theirs = theirs.map_or((none, none), |row| (row.owed_by_us, row.owes_us));
                    (account.owes_us, account.owed_by_us) == theirs
                })
            })
    }

    /// What all peers are owed and what all peers owe. If the accounts agree, the two differ only by
    /// the debts with peers that have joined.
    fn totals(&self) -> (Credits, Credits) {
        let sum = |of: fn(&Wallet) -> Credits| {
            Credits(
                self.wallets
                    .iter()
                    .fold(0, |sum: u128, (_, wallet)| sum.saturating_add(of(wallet).0)),
            )
        };
        (
            sum(|wallet| wallet.owed_to_us),
            sum(|wallet| wallet.owed_by_us),
        )
    }

    /// The accounts for scripts.
    pub fn json(&self) -> Value {
        let (owed, owing) = self.totals();
        let wallets: Vec<_> = self.wallets.iter().map(|(_, wallet)| wallet).collect();
        json!({ "wallets": wallets, "owed": owed, "owing": owing, "agree": self.agree() })
    }

    /// The accounts for people: a row for each peer, and a total.
    pub fn text(&self) -> String {
        let mut table = Table::new(&[
            "",
            ">work done",
            ">work received",
            ">is owed",
            ">owes",
            ">sum",
            "who owes whom",
        ]);
        for (index, wallet) in &self.wallets {
            let sum = |of: fn(&pocketmesh_api::Account) -> Credits| {
                nano(Credits(
                    wallet
                        .accounts
                        .iter()
                        .fold(0, |sum: u128, account| sum.saturating_add(of(account).0)),
                ))
            };
            table.row([
                format!("peer-{index}"),
                sum(|account| account.done_by_us),
                sum(|account| account.done_for_us),
                nano(wallet.owed_to_us),
                nano(wallet.owed_by_us),
                signed(wallet.owed_to_us, wallet.owed_by_us),
                self.debts(wallet),
            ]);
        }
        let (owed, owing) = self.totals();
        let sum = if owed == owing {
            "0".into()
        } else {
            signed(owed, owing)
        };
        table.row([
            "all".into(),
            String::new(),
            String::new(),
            nano(owed),
            nano(owing),
            sum,
        ]);
        let verdict = match (self.missing, self.agree()) {
            (0, true) if owed != owing => "all books agree: the sum is with peers that have joined",
            (0, true) => "all books agree: the debts add up to zero",
            (0, false) => "the books do not agree yet: a payment is still under way",
            _ => "some peers did not answer",
        };
        format!("{table}{verdict}; nano-credits with peers, {REDEEMABLE}")
    }

    /// Lists the peers that this one owes.
    fn debts(&self, wallet: &Wallet) -> String {
        let name = |account: &pocketmesh_api::Account| {
            let known = self
                .wallets
                .iter()
                .find(|(_, other)| other.peer == account.peer);
            known.map_or_else(
                || format!("…{}", account.peer.short()),
                |(index, _)| format!("peer-{index}"),
            )
        };
        let owed = wallet
            .accounts
            .iter()
            .filter(|account| account.owed_by_us > Credits::default());
        let debts: Vec<_> = owed
            .map(|account| format!("{} to {}", nano(account.owed_by_us), name(account)))
            .collect();
        if debts.is_empty() {
            String::new()
        } else {
            format!("owes {}", debts.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_api::Account;
    use pocketmesh_types::PeerId;

    fn wallet(me: u8, with: u8, owes_us: u128, owed_by_us: u128) -> Wallet {
        let none = Credits::default();
        let nano = |amount| Credits(amount * 1_000_000_000);
        let account = Account {
            peer: PeerId([with; 32]),
            owes_us: nano(owes_us),
            owed_by_us: nano(owed_by_us),
            done_for_us: nano(owed_by_us),
            done_by_us: nano(owes_us),
            settled: none,
            reserved_by_us: none,
            reserved_for_it: none,
        };
        Wallet {
            peer: PeerId([me; 32]),
            accounts: vec![account],
            owed_to_us: nano(owes_us),
            owed_by_us: nano(owed_by_us),
            stopped: None,
            services: Vec::new(),
            relayed: Default::default(),
            remarks: Vec::new(),
        }
    }

    #[test]
    fn books_agree_if_every_claim_has_an_equal_debt() {
        let mut books = Books {
            wallets: vec![(0, wallet(1, 2, 0, 7)), (1, wallet(2, 1, 7, 0))],
            missing: 0,
        };
        assert!(books.agree());
        let text = books.text();
        assert!(text.contains("owes 7.000 to peer-1"), "{text}");
        assert!(text.contains("add up to zero"), "{text}");
        books.wallets[1].1 = wallet(2, 1, 6, 0);
        assert!(!books.agree() && books.text().contains("-1.000"));
        books.wallets.pop();
        assert!(books.agree() && books.text().contains("peers that have joined"));
        books.missing = 1;
        assert!(!books.agree(), "the wallet of peer 2 is missing");
    }
}
