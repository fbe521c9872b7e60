//! What a custodian must remember of its keepers: what each has earned, and how it has behaved.
//! specs/protocol/storage.md §5.

use super::{Record, seam::Tab};
use crate::{
    RecordId,
    context::Context,
    services::{gauge::share, storage::agreement::agreement},
    settlement::PurchaseTerms,
};
use alloc::collections::{BTreeMap, BTreeSet};
use pocketmesh_types::{
    Hash, LockerId, PeerId, PerGib, UnixTime, Usage, limits,
    rental::{Challenge, DAY, Depth, GRACE_MAX, HOUR, Report, Visit},
};

/// Failed challenges that end a rental. The first may be a flipped bit.
const STRIKES_MAX: u8 = 2;
/// The loss of one byte in this many ends it too, even if the keeper says so itself.
const LOSS_PARTS: u64 = 20;

/// The tabs of one locker.
#[derive(Debug)]
pub(super) struct Tabs {
    pub locker: LockerId,
    tabs: BTreeMap<PeerId, Tab>,
    /// The first bill of an inherited keeper comes before its tab.
    bills: BTreeMap<PeerId, Usage>,
    /// Byte-hours are confirmed only when the record that takes them off their tab is on disk.
    earned: BTreeMap<RecordId, Earned>,
}

#[derive(Debug)]
struct Earned {
    keeper: PeerId,
    units: u64,
    seed: Hash,
}

impl Tab {
    /// Whether the keeper has lost data, and is to be replaced.
    pub fn is_struck_off(&self) -> bool {
        self.strikes >= STRIKES_MAX
    }

    /// The bytes that it had at the last visit.
    pub fn bytes(&self) -> u64 {
        self.gauge.bytes
    }

    /// Books a report. Returns the byte-hours that it has earned.
    fn settle(&mut self, report: &Report, now: UnixTime) -> u64 {
        let owed = report.held + report.lost;
        if report.lost > 0 {
            self.gauge.units = share(self.gauge.units, report.held, owed);
            if report.lost >= owed / LOSS_PARTS {
                self.strikes = STRIKES_MAX;
                self.gauge.units = 0;
            }
        }
        let Some(has_passed) = report.has_passed else {
            return 0;
        };
        self.challenged = now;
        self.has_failed_last = !has_passed;
        self.strikes = self.strikes.saturating_add((!has_passed).into());
        let units = core::mem::take(&mut self.gauge.units);
        if has_passed { units } else { 0 }
    }
}

impl Tabs {
    pub fn new(locker: LockerId) -> Self {
        Self {
            locker,
            tabs: BTreeMap::new(),
            bills: BTreeMap::new(),
            earned: BTreeMap::new(),
        }
    }

    pub fn get(&self, keeper: &PeerId) -> Option<&Tab> {
        self.tabs.get(keeper)
    }

    pub fn restore(&mut self, keeper: PeerId, tab: Option<Tab>) {
        match tab {
            Some(tab) => self.tabs.insert(keeper, tab),
            None => self.tabs.remove(&keeper),
        };
    }

    fn save(&mut self, context: &mut Context, keeper: PeerId, tab: Tab) -> RecordId {
        self.tabs.insert(keeper, tab.clone());
        context.store(Record::Tab(self.locker, keeper, Some(tab)))
    }

    /// Gives a keeper a further place, of which it has nothing yet.
    pub fn hire(&mut self, context: &mut Context, term: u64, keeper: PeerId, price: u64) {
        let tab = self.tabs.remove(&keeper).unwrap_or(Tab {
            term,
            price: Some(price),
            challenged: context.wall(),
            ..Tab::default()
        });
        self.save(context, keeper, Tab { whole_at: 0, ..tab });
    }

    /// Opens the tab of an inherited keeper without arrears. Its first answer lowers the price.
    pub fn inherit_as_paid(
        &mut self,
        context: &mut Context,
        term: u64,
        keeper: PeerId,
        price_max: u64,
    ) {
        let tab = self.get(&keeper).cloned().unwrap_or_default();
        if tab.price.is_none() {
            let price = Some(price_max);
            self.save(context, keeper, Tab { term, price, ..tab });
        }
    }

    /// Drops all that a keeper has earned until now, and is not paid.
    pub fn forfeit(&mut self, context: &mut Context, keeper: PeerId) {
        self.earned.retain(|_, earned| earned.keeper != keeper);
        let meters = context.settlement.meters_mut();
        meters.end_purchase(&agreement(self.locker, keeper));
        if let Some(mut tab) = self.tabs.remove(&keeper) {
            tab.gauge.read(context.wall());
            tab.gauge.units = 0;
            self.save(context, keeper, tab);
        }
    }

    /// Closes the tabs of other terms and of former keepers. Those that were struck off stay, so
    /// that they are not hired again.
    pub fn retain(&mut self, context: &mut Context, term: u64, holders: &BTreeSet<PeerId>) {
        let is_over = |keeper: &PeerId, tab: &mut Tab| {
            tab.term != term || !(holders.contains(keeper) || tab.is_struck_off())
        };
        for (keeper, _) in self.tabs.extract_if(.., is_over) {
            context
                .settlement
                .meters_mut()
                .end_purchase(&agreement(self.locker, keeper));
            context.store(Record::Tab(self.locker, keeper, None));
        }
        self.bills.retain(|keeper, _| holders.contains(keeper));
    }

    /// How deep a challenge is due at a keeper, if one is.
    pub fn due(&self, keeper: &PeerId, now: UnixTime) -> Option<Depth> {
        let Some(tab) = self.get(keeper) else {
            return Some(Depth::Sample);
        };
        let is_time = !(tab.challenged..tab.challenged + DAY).contains(&now);
        if tab.is_struck_off() {
            is_time.then_some(Depth::EveryShard)
        } else if tab.has_failed_last {
            Some(Depth::EveryShard)
        } else {
            is_time.then_some(Depth::Sample)
        }
    }

    /// A challenge that pays stays the same until it is answered, also across restarts. Otherwise a keeper
    /// could hang up until it is asked only for what it has.
    pub fn challenge(
        &self,
        context: &mut Context,
        pays: bool,
        keeper: PeerId,
        depth: Depth,
    ) -> Challenge {
        if !pays {
            return Challenge {
                seed: context.secret(),
                depth,
            };
        }
        let last = self
            .get(&keeper)
            .map_or(0, |tab| tab.challenged.0)
            .to_le_bytes();
        let parts = [
            &context.config.salt_key[..],
            self.locker.as_bytes(),
            &keeper.0,
            &last,
        ];
        let seed = Hash::of_parts("pocketmesh challenge 1", &parts);
        Challenge { seed, depth }
    }

    /// Books the end of a visit.
    pub fn on_visited(&mut self, context: &mut Context, visit: Visit, found: Found<'_>) {
        let keeper = visit.keeper;
        let now = context.wall();
        let term = found.term;
        let mut tab = self.tabs.remove(&keeper).unwrap_or(Tab {
            term,
            ..Tab::default()
        });
        let mut is_news = found
            .report
            .is_some_and(|report| tab.gauge.set(report.held, now));
        if let Some(serial) = found.whole_at {
            tab.whole_at = serial;
        }
        let before = tab.clone();
        tab.failing_since = tab.failing_since.or(Some(now)).filter(|_| found.is_failing);
        let mut units = 0;
        if let Some(report) = found.report {
            if tab.price.is_none() {
                // Only the keeper knows what the custodian before us has left unpaid.
                let most = report
                    .held
                    .saturating_mul(GRACE_MAX.as_secs() / HOUR.as_secs());
                tab.gauge.units = report.quote.arrears.min(most);
            }
            tab.price = Some(tab.price.unwrap_or(found.price_max).min(report.quote.price));
            units = tab.settle(report, now);
        }
        is_news |= tab != before;
        if !is_news {
            self.tabs.insert(keeper, tab);
            return;
        }
        let record = self.save(context, keeper, tab);
        if let Some(Challenge { seed, .. }) = visit.challenge.filter(|_| units > 0) {
            self.earned.insert(
                record,
                Earned {
                    keeper,
                    units,
                    seed,
                },
            );
        }
    }

    pub fn on_stored(&mut self, context: &mut Context, record: RecordId) {
        if let Some(Earned {
            keeper,
            units,
            seed,
        }) = self.earned.remove(&record)
        {
            self.buy(context, keeper);
            context
                .settlement
                .meters_mut()
                .confirm(&agreement(self.locker, keeper), units, seed);
        }
    }

    pub fn on_bill(&mut self, context: &mut Context, keeper: PeerId, bill: &Usage) {
        self.bills.insert(keeper, bill.clone());
        self.buy(context, keeper);
    }

    /// Opens the meter at the agreed price, and gives it the newest bill.
    fn buy(&mut self, context: &mut Context, keeper: PeerId) {
        let Some(price @ 1..) = self.get(&keeper).and_then(|tab| tab.price) else {
            return;
        };
        let terms = PurchaseTerms {
            price_max: PerGib(price).into(),
            smallest_bill: 1,
            new_payees_max: limits::SETS_MAX * limits::PLACES_MAX,
        };
        context
            .settlement
            .buy(agreement(self.locker, keeper), terms);
        if let Some(bill) = self.bills.remove(&keeper) {
            context
                .settlement
                .meters_mut()
                .on_lasting_bill(keeper, &bill);
        }
    }
}

/// What a visit means for a tab.
pub(super) struct Found<'a> {
    pub term: u64,
    pub price_max: u64,
    /// `None` if the keeper has not answered.
    pub report: Option<&'a Report>,
    pub is_failing: bool,
    /// The serial of the head of which it has everything.
    pub whole_at: Option<u64>,
}
