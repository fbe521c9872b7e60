//! Describes what a job costs its owner. All amounts are credit between peers.

use crate::format::quantity::{nano, nano_roughly};
use pocketmesh_api::Spending;
use pocketmesh_types::Credits;
use std::sync::OnceLock;

/// How long a typical core takes for a gigafuel. The default price assumes this.
pub const TYPICAL_SECONDS: f64 = 1.0 / 3.0;

/// Said beside amounts, so that nobody mistakes what they are worth.
pub const REDEEMABLE: &str = if cfg!(feature = "chain") {
    "redeemable only in a vault"
} else {
    "not redeemable"
};

static ARE_GIFTS: OnceLock<bool> = OnceLock::new();

/// Says for the rest of this process whether the members of the mesh give to each other.
pub fn set_gifts(are_gifts: bool) {
    ARE_GIFTS.get_or_init(|| are_gifts);
}

/// Whether all that is paid comes back. Then no text for people names a price or credit.
pub fn are_gifts() -> bool {
    ARE_GIFTS.get() == Some(&true)
}

/// The text, unless it would speak of prices where there are none.
pub fn if_priced<T: Default>(text: T) -> T {
    if are_gifts() { T::default() } else { text }
}

/// The cost of everything that was accepted. `None` if nobody is owed anything, or about to be.
pub fn total(spending: &Spending) -> Option<String> {
    let Spending { owed, levels, .. } = spending;
    let total = owed.checked_add(*levels).unwrap_or(*owed);
    let is_owed = total.max(spending.may_follow.unwrap_or_default()) > Credits::default();
    if_priced(is_owed).then(|| {
        let total = nano_roughly(total);
        format!("{total} nano-credits: credit between peers, {REDEEMABLE}")
    })
}

/// What may be added to the total. `None` if that is final.
pub fn to_follow(spending: &Spending) -> Option<String> {
    match spending.may_follow {
        None => Some("not final: the job continues".into()),
        Some(Credits(0)) => None,
        Some(more) => Some(format!(
            "up to {} more, if slower workers deliver in the next seconds",
            nano(more)
        )),
    }
}

/// The cost so far, with everything that is known about it.
pub fn line(spending: &Spending) -> String {
    if are_gifts() {
        return "the members' work is a gift".into();
    }
    let mut text = format!(
        "credit: {} nano-credits for results and fees, {} of it paid",
        nano(spending.owed),
        nano(spending.paid)
    );
    if spending.levels > Credits::default() {
        text += &format!("; {} more for its reduction", nano(spending.levels));
    }
    if let Some(more) = spending.may_follow.and_then(|_| to_follow(spending)) {
        text += &format!("; {more}");
    }
    if let Some(per_result) = spending.per_result {
        text += &format!("; {} per final result", nano(per_result));
    }
    if let Some(expected) = spending
        .expected
        .filter(|expected| *expected > spending.owed)
    {
        text += &format!("; about {} expected in total", nano(expected));
    }
    if let Some(budget) = spending.budget {
        text += &format!("; at most {}", nano(budget));
    }
    text + "; between peers, " + REDEEMABLE
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::{PerGib, Price};

    #[test]
    fn the_expected_cost_is_shown_until_it_is_reached() {
        let nano = |amount: u128| Credits(amount * 1_000_000_000);
        let half = Spending {
            max_price: Price(9),
            per_gib: PerGib(5),
            budget: Some(nano(100)),
            owed: nano(20),
            paid: nano(15),
            levels: nano(0),
            may_follow: None,
            per_result: Some(nano(2)),
            expected: Some(nano(40)),
        };
        let expected = "credit: 20.000 nano-credits for results and fees, 15.000 of it paid; \
                        2.000 per final result; about 40.000 expected in total; at most \
                        100.000; between peers";
        assert_eq!(line(&half), format!("{expected}, {REDEEMABLE}"));
        let whole = Spending {
            expected: Some(nano(20)),
            budget: None,
            levels: nano(7),
            ..half
        };
        assert!(line(&whole).contains("; 7.000 more for its reduction; "));
        let expected = format!("27 nano-credits: credit between peers, {REDEEMABLE}");
        assert_eq!(total(&whole), Some(expected));
        #[cfg(not(feature = "chain"))]
        assert_eq!(REDEEMABLE, "not redeemable");
        assert!(!line(&whole).contains("expected") && !line(&whole).contains("at most"));
    }
}
