//! What a worker is to the requester that hires it.

/// What a worker is to us.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relation {
    /// It is in our fleet: believed, and unpaid.
    Member,
    /// It runs our native tasks, and we trust it: believed, and unpaid.
    Lender,
    /// It runs our tasks in the sandbox, and we trust it: believed, and paid.
    Trusted,
    /// Checked, and paid.
    Stranger,
    /// The same, but it was invited because it owes us work. Nobody drew it, so it checks nothing.
    Debtor,
}

impl Relation {
    /// Whether the results of such a worker need no checks.
    pub fn is_believed(self) -> bool {
        !matches!(self, Self::Stranger | Self::Debtor)
    }
}
