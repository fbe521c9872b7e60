//! What the daemon keeps on disk: the journal, how it is read back, and the room that it needs.

pub mod housekeeping;
pub mod journal;
pub mod peers;
pub mod recover;
pub mod space;
pub mod upgrade;
