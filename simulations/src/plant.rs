//! Planted bugs: each breaks the wiring around the peers in one way, to prove that a checker finds
//! it.

use std::str::FromStr;

macro_rules! plants {
    ($($name:ident, $text:literal, found_by: $checker:literal, $about:literal;)*) => {
        /// A planted bug.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Plant {
            $(#[doc = $about] $name,)*
        }

        impl Plant {
            /// All planted bugs.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The name on the command line.
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }

            /// The checker that must find the bug.
            pub fn found_by(self) -> &'static str {
                match self { $(Self::$name => $checker,)* }
            }

            /// What the bug does.
            pub fn about(self) -> &'static str {
                match self { $(Self::$name => $about,)* }
            }
        }
    };
}

plants! {
    StoredEarly, "stored-early", found_by: "durable",
        "a peer is told that a record is stored before it is on disk";
    RecordLost, "record-lost", found_by: "finality",
        "each restart loses the last record on the disk";
    OldJournal, "old-journal", found_by: "finality",
        "a restarted peer reads only the first half of its journal";
    OldJobDropped, "old-job-dropped", found_by: "kept",
        "a restarted peer drops its oldest job";
    WritesOvertake, "writes-overtake", found_by: "finality",
        "the end of a job reaches the disk before its last results";
    NeverStored, "never-stored", found_by: "settles",
        "a requester is never told that the end of its job is stored";
    StopAbandons, "stop-abandons", found_by: "delivered",
        "a stopped job ends without the audits of its open windows";
    BitRot, "bit-rot", found_by: "accepted",
        "one result in fifty is written to disk with a wrong outcome";
    VerdictTwice, "verdict-twice", found_by: "payment",
        "verdicts are sent twice, the second with more owed";
    PriceSwapped, "price-swapped", found_by: "payment",
        "leases arrive with a higher price than the requester granted";
    BelievesLiars, "believes-liars", found_by: "blame",
        "the requester's own run returns the first wrong claim";
    VoidAstray, "void-astray", found_by: "blame",
        "a void reaches a worker that was not refuted";
    RevealEarly, "reveal-early", found_by: "secrecy",
        "a worker is asked to reveal as soon as it has committed";
    OpenCommits, "open-commits", found_by: "copies",
        "copiers learn what honest workers committed to";
    AuditsForgotten, "audits-forgotten", found_by: "windows",
        "a restarted peer forgets which results were drawn for audits";
    OrderForgotten, "order-forgotten", found_by: "cross-checks",
        "a restarted peer takes its cross-checked windows for ordinary ones";
    ClosesByCount, "closes-by-count", found_by: "cliques",
        "an auction hears only the first 64 bids";
    DearBidsUncounted, "dear-bids-uncounted", found_by: "cliques",
        "checks ignore the share that a clique gains because other bidders are too dear";
    DrawRepeated, "draw-repeated", found_by: "windows",
        "a restarted peer forgets that a window was drawn from";
    ReductionForgotten, "reduction-forgotten", found_by: "reductions",
        "a restarted peer forgets which outputs it has merged";
    FreshName, "fresh-name", found_by: "blame",
        "a refuted worker returns at once under a new identity, at no cost";
    PrefixHidden, "prefix-hidden", found_by: "seats",
        "peers are not told public address prefixes";
    RemovalUnheard, "removal-unheard", found_by: "fleets",
        "a device is removed from its fleet on disk, and the requester does not hear of it";
    ConsentAssumed, "consent-assumed", found_by: "consent",
        "peers allow native tasks that their owners have not allowed";
    TrustAssumed, "trust-assumed", found_by: "trust",
        "peers believe workers that their owners do not trust";
    BidsDoubled, "bids-doubled", found_by: "auctions",
        "each bid arrives a second time, from a peer that does not exist";
    SameRng, "same-rng", found_by: "auctions",
        "every peer draws the same random numbers, after every start";
    ClockStands, "clock-stands", found_by: "settles",
        "the peers' monotonic clocks stop after a while";
    OffersLost, "offers-lost", found_by: "stalls",
        "after a while, nobody hears the offers of any requester";
    EndsLost, "ends-lost", found_by: "stragglers",
        "no worker hears that its lease has ended";
    Overpays, "overpays", found_by: "books",
        "vouchers promise twice the amount that is due";
    BudgetDoubled, "budget-doubled", found_by: "budget",
        "requesters get twice the budget that their owners set";
    PaymentsLost, "payments-lost", found_by: "vouchers",
        "a payer is told that a payment is stored, but it never reaches the disk";
    PaymentsForgotten, "payments-forgotten", found_by: "paid-once",
        "a restarted peer forgets what it has paid, and on which lane";
    ReceiptsLost, "receipts-lost", found_by: "exposure",
        "a payee is told that a payment is stored, but it never reaches the disk";
    VouchersUnshown, "vouchers-unshown", found_by: "restores",
        "payees do not show clients their newest vouchers";
    ForfeitsLost, "forfeits-lost", found_by: "restores",
        "a restored client voids the debts of its backup, but that never reaches the disk";
    PrecedenceGiven, "precedence-given", found_by: "favours",
        "peers start with precedence that no work has earned";
    SharesHalved, "shares-halved", found_by: "shares",
        "volunteers give half of the share that their owners have set";
    RefusedConfirmed, "refused-confirmed", found_by: "meters",
        "the clients of relays confirm the bytes of connections that they have refused";
    RunsPileUp, "runs-pile-up", found_by: "queues",
        "a cancelled execution is queued again and again";
    ChallengesPass, "challenges-pass", found_by: "meters",
        "every challenge of a keeper is reported as passed";
    TabsForgotten, "tabs-forgotten", found_by: "meters",
        "a restarted custodian forgets the newer half of the hours that it has paid";
    AckedEarly, "acked-early", found_by: "safe",
        "keepers acknowledge shards that they have not written";
    ClocksRace, "clocks-race", found_by: "grace",
        "the clocks of keepers run twice as fast";
}

impl FromStr for Plant {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.iter().copied().find(|plant| plant.name() == text);
        found.ok_or_else(|| {
            let names: Vec<&str> = Self::ALL.iter().map(|plant| plant.name()).collect();
            anyhow::anyhow!(
                "there is no planted bug `{text}`: use one of {}",
                names.join(", ")
            )
        })
    }
}
