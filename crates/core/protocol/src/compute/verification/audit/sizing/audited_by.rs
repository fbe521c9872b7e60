//! Who executes the audits of a batch.

/// Who executes drawn tasks once more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuditedBy {
    /// The requester itself, whose own result is always right.
    Requester,
    /// Other workers. They are saboteurs as often as any.
    Workers,
}
