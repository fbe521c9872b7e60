//! Starts the binary and its daemons, for the test programs `stories` and `processes`.
//!
//! | a test needs | it takes |
//! | --- | --- |
//! | commands in a folder of their own | [`program::Place`] |
//! | one daemon there | [`lone::LoneDaemon`] |
//! | a provider and a client of one of the [`scenes`] | [`pair::Pair`] |
//! | a mesh | [`rig::Testnet`] |
//! | any other process that goes on running | [`process::Killed`], which starts all of the above |

pub mod lone;
pub mod member;
pub mod pair;
pub mod process;
pub mod program;
pub mod rig;
pub mod scenes;
#[path = "../../src/services.rs"]
#[expect(dead_code, reason = "the binary uses the rest of it")]
pub mod services;
pub mod terminal;
