//! The commands that only a binary with the feature `chain` has. specs/guides/tokens.md.

use clap::{Args, Subcommand};
use pocketmesh_chain::{Address, Tokens};
use pocketmesh_cli::format::quantity;
use pocketmesh_types::PeerId;
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Settle debts in tokens on an EVM chain: join one, or start one
    #[command(subcommand)]
    Chain(Chain),
    /// Lock tokens for a share of the fees that clients pay; it may be zero
    #[command(subcommand)]
    Invest(Invest),
    /// Take a free place in the invitation tree, which may receive shares of fees
    #[command(subcommand)]
    Refer(Refer),
    /// Sell and buy places in the invitation tree
    #[command(subcommand)]
    Positions(Positions),
    /// Show who pays the fees on the chain, and who receives them
    #[command(subcommand)]
    Economy(Economy),
}

/// `chain`
#[derive(Debug, Subcommand)]
pub enum Chain {
    /// Run a chain with the contracts on this machine, until it is stopped; nothing is saved
    Devnet {
        /// The port on 127.0.0.1; 0 chooses a free one
        #[arg(long, default_value_t = 8545)]
        port: u16,
        #[command(flatten)]
        limits: DevnetLimits,
    },
    /// Let this peer settle in a vault; repeat it to change the endpoints or flags
    ///
    /// A data folder can join only one vault, ever. Nothing is paid until you deposit tokens. From
    /// then on, peers in this vault can cash all that you owe them, including older debts.
    Join {
        /// The vault's address, from somebody whom you trust: only its code can be checked
        vault: Address,
        #[command(flatten)]
        terms: Terms,
    },
    /// Deploy new contracts, and join their vault
    Deploy {
        /// Who may spend the commons, and on chain 56 gets all tokens; best a key that is kept
        /// offline [default: this peer's payment key]
        #[arg(long, value_name = "ADDRESS", value_parser = checksummed)]
        treasury: Option<Address>,
        #[command(flatten)]
        terms: Terms,
    },
    /// Send a copy of each voucher to these peers, which cash it for you while you are away
    Towers(Peers),
    /// Act as a watchtower for these peers: cash their vouchers, and pay the gas
    WatchFor(Peers),
}

/// What a devnet refuses, as public endpoints do.
#[derive(Debug, Clone, Copy, Args)]
pub struct DevnetLimits {
    /// Serve only this many of the newest blocks and their events
    #[arg(long, value_name = "BLOCKS", value_parser = clap::value_parser!(u64).range(1..))]
    pub history: Option<u64>,
    /// Refuse to search a longer range of blocks for events
    #[arg(long, value_name = "BLOCKS")]
    pub max_range: Option<u64>,
    /// Refuse further requests after this many in a second
    #[arg(long, value_name = "REQUESTS")]
    pub max_rate: Option<u32>,
    /// Serve no events at all
    #[arg(long)]
    pub no_events: bool,
}

/// A list of peers that replaces the one before.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Peers {
    /// The peers' ids, which replace the current list
    pub peers: Vec<PeerId>,
    /// Empty the list
    #[arg(long)]
    none: bool,
}

/// How to use a chain.
#[derive(Debug, Args)]
pub struct Terms {
    /// A JSON-RPC endpoint; chains 97 and 56 need two of different operators, which must agree
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:8545")]
    pub rpc: Vec<String>,
    /// What the chain's own coin is worth in tokens; it decides when cashing is worth its gas
    #[arg(long, value_name = "TOKENS", default_value = "1")]
    pub coin_price: Tokens,
    /// Needed for chain 56: you may lose real funds, because nobody has audited the contracts
    #[arg(long)]
    pub accept_unaudited_contracts: bool,
    /// On chain 56, allow packages and the sale of positions, which may be regulated or unlawful
    /// where you live
    #[arg(long)]
    pub accept_regulated_features: bool,
}

#[derive(Debug, Subcommand)]
pub enum Wallet {
    /// Show the address at which this peer pays and is paid on a chain
    Address,
    /// Show your tokens: in the wallet, in the vault, and in vouchers
    Funds,
    /// Draw 1000 test tokens, which have no value; once a day
    Faucet,
    /// Put tokens into the vault, from which workers cash what you owe them
    Deposit {
        /// One token pays one credit, which is a billion nano-credits
        amount: Tokens,
    },
    /// Let the daemon deposit all tokens of the wallet, so that your earnings pay for your jobs
    AutoDeposit {
        #[arg(value_parser = ["on", "off"])]
        switch: String,
    },
    /// Set a part of the deposit aside for one peer, which then serves you first
    Reserve {
        /// The peer's id or short name
        peer: String,
        /// The amount in tokens
        amount: Tokens,
    },
    /// Request the return of a reserve; repeat the command after the waiting period
    Release {
        /// The peer's id or short name
        peer: String,
    },
    /// Request a withdrawal; after the waiting period, repeat the command without an amount
    Withdraw {
        /// In tokens; 0 cancels a request
        amount: Option<Tokens>,
    },
    /// Cash the vouchers that this peer holds, now; the daemon does it when it is worth the gas
    Cash {
        /// Only show what would be cashed
        #[arg(long)]
        dry_run: bool,
    },
    /// Send tokens from the wallet to another address; this cannot be undone
    Send {
        /// The address, with its capital letters, which are a checksum
        #[arg(value_parser = checksummed)]
        to: Address,
        /// The amount in tokens
        amount: Tokens,
    },
}

fn checksummed(text: &str) -> Result<Address, &'static str> {
    Address::parse_checksummed(text, None).map_err(|_| "copy the address with its capital letters")
}

/// `invest`
#[derive(Debug, Subcommand)]
pub enum Invest {
    /// List your packages
    List,
    /// Lock tokens in a package, after reading what can go wrong
    Buy {
        /// The principal in tokens; it returns at the end of the term, and not before
        amount: Tokens,
        /// The term; its weight in the share of fees is 1, 1.25 or 1.5
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=3))]
        years: u8,
        /// Confirm the disclosure without being asked
        #[arg(long)]
        yes: bool,
    },
    /// Fetch the share of fees that a package has received
    Claim {
        /// The package's number
        package: u32,
    },
    /// Take the principal back, after the term
    Close {
        /// The package's number
        package: u32,
    },
}

/// `refer`
#[derive(Debug, Subcommand)]
pub enum Refer {
    /// Create a position; it costs only gas
    Register {
        /// The position that has invited you [default: none]
        #[arg(long, value_name = "POSITION")]
        parent: Option<u32>,
    },
    /// Let your work count under one of your positions
    Link {
        /// The position's number; without it, your work counts under none
        position: Option<u32>,
    },
    /// Show your positions, and how many are on each level below them
    Tree,
    /// Fetch the shares of fees that your positions have received
    Claim {
        /// Also collect shares that are worth less than their gas
        #[arg(long)]
        all: bool,
    },
}

/// `positions`
#[derive(Debug, Subcommand)]
pub enum Positions {
    /// List the auctions
    List,
    /// Bid in an auction, after reading what can go wrong
    Bid {
        /// The auction's number
        auction: u32,
        /// The amount in tokens
        amount: Tokens,
        /// Confirm the disclosure without being asked
        #[arg(long)]
        yes: bool,
    },
    /// Auction one of your positions
    ///
    /// You keep its unclaimed income. The position is unlinked, and the work that it has done no
    /// longer counts, even if nobody buys it.
    Sell {
        /// The position's number
        position: u32,
        /// The lowest bid, in tokens
        price: Tokens,
        /// How long the auction runs, from 1h to 720h
        #[arg(long = "for", value_name = "TIME", default_value = "72h")]
        #[arg(value_parser = quantity::duration)]
        duration: Duration,
    },
    /// End an auction, and fetch your refunds and proceeds
    Settle {
        /// The auction's number; its seller can end it early if nobody has bid
        auction: Option<u32>,
    },
}

/// `economy`
#[derive(Debug, Subcommand)]
pub enum Economy {
    /// Show the fees, how few clients pay them, and what packages and positions have received
    Report,
}
