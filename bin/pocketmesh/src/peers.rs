//! Other peers, as commands deal with them: which one a name means, what they are granted, and a
//! mesh of them on this machine.

pub mod grants;
pub mod mesh;
pub mod which_peer;
