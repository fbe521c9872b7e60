//! The test chain of a testnet, as `testnet --chain` and `join --chain` need it. Only a binary with
//! the feature `chain` has one.

#[cfg(feature = "evm")]
pub use crate::commands::evm::testnet::{TestChain, enter};
#[cfg(not(feature = "evm"))]
pub use lacking::{TestChain, enter};

use pocketmesh_cli::outcome::Error;

/// Fails if this binary has no chain.
pub fn require() -> Result<(), Error> {
    if cfg!(feature = "evm") {
        return Ok(());
    }
    Err(Error::usage(
        "this binary has no chain, and so no tokens: install a package, or build it with `cargo \
         install --locked --features chain --path bin/pocketmesh`",
    ))
}

#[cfg(not(feature = "evm"))]
mod lacking {
    use pocketmesh_cli::context::Context;
    use pocketmesh_cli::outcome::{Error, Exit, Outcome};
    use std::{net::SocketAddr, path::Path};

    /// It cannot be started.
    pub struct TestChain;

    impl TestChain {
        pub async fn start(_: &Path, _: SocketAddr) -> Result<Self, Error> {
            super::require().map(|()| Self)
        }

        pub fn url(&self, _: &str) -> String {
            String::new()
        }
    }

    pub fn enter(_: &Context, _: &str) -> Outcome {
        super::require().map(|()| Exit::Complete)
    }
}
