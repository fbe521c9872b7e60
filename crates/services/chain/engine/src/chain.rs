//! A chain, seen through several endpoints. specs/protocol/chain.md §8.
//!
//! Whatever is read comes from one block, and all endpoints must give the same answer. So one that
//! lies can stop us, but cannot make us believe anything.

use crate::contracts::{Views, revert_reason};
use crate::key::PaymentKey;
use crate::rpc::{Endpoint, Header, Log, Patient, Receipt, RpcError};
use alloy_consensus::{SignableTransaction, TxLegacy};
use alloy_primitives::{Address, B256, Bytes, TxKind, U64, U128, U256, keccak256};
use alloy_sol_types::{SolCall, SolConstructor, SolValue};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// BNB Smart Chain.
pub const MAINNET: u64 = 56;
/// Its testnet.
pub const TESTNET: u64 = 97;
/// A chain on this machine: ours, or anvil.
pub const DEVNET: u64 = 31_337;

/// The blocks that must follow an event on a public chain before we rely on it.
const CONFIRMATIONS: u64 = 15;
/// How far an endpoint may be behind the others: half a minute on BNB Smart Chain. Otherwise one
/// could hide a client's withdrawal by standing still.
const LAG_BLOCKS_MAX: u64 = 64;
/// The price of gas on BNB Smart Chain in 2026, in wei.
pub const USUAL_GAS_PRICE: u128 = 50_000_000;
/// The highest that we pay.
const GAS_PRICE_MAX: u128 = 100 * USUAL_GAS_PRICE;
/// The most gas for one transaction. Creating the largest contract takes a third of it.
const GAS_MAX: u64 = 8_000_000;
/// The pause between two looks at a transaction, and the time for all of them.
const POLL: Duration = Duration::from_millis(500);
const FINAL_WITHIN: Duration = Duration::from_secs(120);
/// How often a transaction's nonce must be found used without its receipt, before we give it up. A
/// node updates its state before it stores the receipts.
const POLLS_UNTIL_REPLACED: u32 = 20;
/// The most views in one request. Their answers count as a contract's code, which has at most
/// 24,576 bytes, and the longest of them takes 256.
const VIEWS_MAX: usize = 90;
/// The time for reading the views of one block. A node drops its state after about that long, and
/// an endpoint may be slow on purpose.
const VIEWS_WITHIN: Duration = Duration::from_secs(60);

/// Why the chain could not be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum ChainError {
    /// The number counts from 1. The URL is not shown, because it may contain a secret.
    #[error("endpoint {0} of the chain failed: {1}; `chain join` with --rpc sets others")]
    Endpoint(usize, RpcError),
    #[error("the endpoints of the chain disagree on {0}: if this lasts, replace the wrong one")]
    Disagree(&'static str),
    #[error("chain {0} is not supported: use 97, 56, or a devnet with the id 31337")]
    Unsupported(u64),
    #[error("a public chain needs two endpoints of different operators, which must agree")]
    TooFewEndpoints,
    #[error("{0} is not the contract that was expected: check the vault's address")]
    NoContract(Address),
    #[error(
        "the contract at {0} differs from pocketmesh's own, and could keep your tokens: check the \
         vault's address"
    )]
    OtherCode(Address),
    #[error("the endpoints of the chain are too slow: `chain join` with --rpc sets others")]
    TooSlow,
    #[error("the contract refuses: {0}{advice}", advice = advice(.0))]
    Reverted(String),
    #[error("{0} lacks the chain's own coin, which pays for gas: send it some")]
    NoGas(Address),
    #[error("gas costs more than 5 gwei: try again later")]
    GasTooDear,
    #[error(
        "another transaction of this key seems to have replaced {0}: look it up before you repeat it"
    )]
    Replaced(B256),
    #[error("transaction {0} is not final yet, and may still be: look it up before you repeat it")]
    NotFinal(B256),
}

/// What to do about a contract's reason, which names no figures.
fn advice(reason: &str) -> &'static str {
    match reason {
        "not enough free funds" | "still thawing" => "; see `wallet funds`",
        "not requested" => "; ask for an amount first",
        "still locked" | "not your package" => "; see `invest list`",
        "bid too low" | "auction has not ended" | "auction is not open" => "; see `positions list`",
        "invalid approver" | "not your position" => "; `refer tree` shows your positions",
        _ => "",
    }
}

/// The endpoints of one chain. Clones share them.
#[derive(Clone)]
pub struct Chain {
    id: u64,
    endpoints: Vec<Arc<dyn Endpoint>>,
}

/// The state of the chain after one block.
pub struct Block<'a> {
    chain: &'a Chain,
    pub header: Header,
}

/// A signed transaction that an endpoint has taken.
#[derive(Debug)]
pub struct Sent {
    pub hash: B256,
    raw: Bytes,
    from: Address,
    pub nonce: u64,
}

impl Chain {
    /// Asks the endpoints which chain they serve. The result is [`patient`](Self::patient).
    pub fn connect(endpoints: Vec<Arc<dyn Endpoint>>) -> Result<Self, ChainError> {
        let unknown = Self { id: 0, endpoints }.patient();
        let id: U64 = unknown.agreed("its id", "eth_chainId", json!([]))?;
        Self::new(id.to(), unknown.endpoints)
    }

    /// A chain whose id is known. Asks nothing.
    pub fn new(id: u64, endpoints: Vec<Arc<dyn Endpoint>>) -> Result<Self, ChainError> {
        match (id, endpoints.len()) {
            (DEVNET, 1..) | (MAINNET | TESTNET, 2..) => Ok(Self { id, endpoints }),
            (DEVNET | MAINNET | TESTNET, _) => Err(ChainError::TooFewEndpoints),
            _ => Err(ChainError::Unsupported(id)),
        }
    }

    /// Lets each request wait out a limit on the rate. That suits a person's command. A driver
    /// must not block, and pauses between its rounds instead.
    pub fn patient(self) -> Self {
        let endpoints = self.endpoints.into_iter();
        Self {
            id: self.id,
            endpoints: endpoints.map(|one| Arc::new(Patient(one)) as _).collect(),
        }
    }

    /// [`MAINNET`], [`TESTNET`] or [`DEVNET`].
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The chain as each endpoint alone tells it. Use it only where a lie costs no more than gas.
    pub fn each_alone(&self) -> impl Iterator<Item = Self> {
        self.endpoints.iter().map(|endpoint| Self {
            id: self.id,
            endpoints: vec![Arc::clone(endpoint)],
        })
    }

    /// The newest block that all endpoints have. It may still be replaced.
    pub fn head(&self) -> Result<Block<'_>, ChainError> {
        self.block(self.lowest("latest")?)
    }

    /// The newest block that will not be replaced. A devnet makes blocks only for transactions, so
    /// each of them counts as final.
    pub fn last_final(&self) -> Result<Block<'_>, ChainError> {
        let head = self.lowest("latest")?;
        if self.id == DEVNET {
            return self.block(head);
        }
        self.block(
            head.saturating_sub(CONFIRMATIONS)
                .min(self.lowest("finalized")?),
        )
    }

    /// The block with this number.
    pub fn block(&self, number: u64) -> Result<Block<'_>, ChainError> {
        let number = U64::from(number);
        let header: Header =
            self.agreed("a block", "eth_getBlockByNumber", json!([number, false]))?;
        if header.number != number {
            return Err(ChainError::Disagree("a block"));
        }
        Ok(Block {
            chain: self,
            header,
        })
    }

    fn lowest(&self, tag: &str) -> Result<u64, ChainError> {
        let headers = self.ask_all::<Header>("eth_getBlockByNumber", json!([tag, false]));
        let numbers = headers.map(|header| Ok(header?.number.to()));
        let numbers = numbers.collect::<Result<Vec<u64>, _>>()?;
        let lowest = numbers.iter().copied().min().unwrap_or_default();
        if numbers
            .iter()
            .any(|number| number - lowest > LAG_BLOCKS_MAX)
        {
            return Err(ChainError::Disagree("the newest block"));
        }
        Ok(lowest)
    }

    /// The events of these contracts in these blocks, in order.
    pub fn logs(&self, of: &[Address], first: u64, last: u64) -> Result<Vec<Log>, ChainError> {
        let filter =
            json!({ "address": of, "fromBlock": U64::from(first), "toBlock": U64::from(last) });
        self.agreed("events", "eth_getLogs", json!([filter]))
    }

    /// In wei. The highest counts, but only up to twice the lowest. So one endpoint can neither
    /// make our transactions hang, nor make them dear.
    pub fn gas_price(&self) -> Result<u128, ChainError> {
        let prices = self.ask_all::<U128>("eth_gasPrice", json!([]));
        let prices = prices.map(|price| Ok(price?.to()));
        let prices = prices.collect::<Result<Vec<u128>, _>>()?;
        let lowest = prices.iter().copied().min().unwrap_or_default();
        let highest = prices.into_iter().max().unwrap_or_default();
        let price = highest.min(lowest.max(USUAL_GAS_PRICE).saturating_mul(2));
        (price <= GAS_PRICE_MAX)
            .then_some(price)
            .ok_or(ChainError::GasTooDear)
    }

    /// Signs a transaction and hands it to all endpoints. Fails without any cost if it would
    /// revert.
    ///
    /// Its nonce follows the newest block. So while an earlier transaction of `key` is pending, at
    /// most one of the two takes effect.
    pub fn send(&self, key: &PaymentKey, to: TxKind, input: Bytes) -> Result<Sent, ChainError> {
        let from = key.address();
        let head = self.head()?;
        let nonce = head.nonce(from)?;
        let transaction = TxLegacy {
            chain_id: Some(self.id),
            nonce,
            gas_price: self.gas_price()?,
            gas_limit: self.gas_limit(from, to, &input)?,
            to,
            value: U256::ZERO,
            input,
        };
        if head.coins(from)? < U256::from(transaction.gas_price * u128::from(transaction.gas_limit))
        {
            return Err(ChainError::NoGas(from));
        }
        let signature = key.sign(transaction.signature_hash());
        let mut raw = Vec::new();
        transaction.into_signed(signature).rlp_encode(&mut raw);
        let sent = Sent {
            hash: keccak256(&raw),
            raw: raw.into(),
            from,
            nonce,
        };
        // An endpoint that reports a failure may have passed it on all the same, and may do so
        // later. So from here on only `wait` can tell.
        self.broadcast(&sent);
        Ok(sent)
    }

    fn gas_limit(&self, from: Address, to: TxKind, input: &Bytes) -> Result<u64, ChainError> {
        let call = json!([{ "from": from, "to": to.to(), "data": input }, "pending"]);
        let estimates = self.ask_all::<U64>("eth_estimateGas", call);
        let estimates = estimates
            .collect::<Result<Vec<_>, _>>()
            .map_err(as_revert)?;
        let highest: u64 = estimates.into_iter().max().unwrap_or_default().to();
        // Other transactions may change the state before ours runs.
        Ok(highest.saturating_add(highest / 2).min(GAS_MAX))
    }

    fn broadcast(&self, sent: &Sent) {
        for answer in self.ask_all::<Value>("eth_sendRawTransaction", json!([sent.raw])) {
            if let Err(error) = answer {
                tracing::debug!(%error, transaction = %sent.hash, "a transaction was not taken");
            }
        }
    }

    /// Waits until a transaction is final, for about two minutes.
    pub fn wait(&self, sent: &Sent) -> Result<(), ChainError> {
        let mut polls_replaced = 0;
        let began = Instant::now();
        while began.elapsed() < FINAL_WITHIN {
            match self.final_receipt(sent) {
                Ok(Some(receipt)) if receipt.status == U64::ONE => return Ok(()),
                Ok(Some(_)) => {
                    return Err(ChainError::Reverted(format!("{} has failed", sent.hash)));
                }
                Err(replaced @ ChainError::Replaced(_)) => {
                    polls_replaced += 1;
                    if polls_replaced == POLLS_UNTIL_REPLACED {
                        return Err(replaced);
                    }
                }
                // Endpoints disagree for a moment whenever a block is new.
                Ok(None) | Err(_) => {}
            }
            #[expect(clippy::disallowed_methods, reason = "JSON-RPC can only be polled")]
            std::thread::sleep(POLL);
        }
        Err(ChainError::NotFinal(sent.hash))
    }

    fn final_receipt(&self, sent: &Sent) -> Result<Option<Receipt>, ChainError> {
        let last_final = self.last_final()?;
        let receipt: Option<Receipt> =
            self.agreed("a receipt", "eth_getTransactionReceipt", json!([sent.hash]))?;
        if receipt.is_none() {
            if last_final.nonce(sent.from)? > sent.nonce {
                return Err(ChainError::Replaced(sent.hash));
            }
            // A reorg may have dropped it.
            self.broadcast(sent);
        }
        Ok(receipt.filter(|receipt| receipt.block_number <= last_final.header.number))
    }

    /// Gives an address one coin for gas. Only a devnet does that.
    pub fn fund(&self, address: Address) -> Result<(), ChainError> {
        let coin = U256::from(crate::Tokens::ONE.0);
        self.agreed::<Value>("a balance", "anvil_setBalance", json!([address, coin]))
            .map(drop)
    }

    fn agreed<T: DeserializeOwned + PartialEq>(
        &self,
        what: &'static str,
        method: &str,
        params: Value,
    ) -> Result<T, ChainError> {
        let mut answers = self.ask_all::<T>(method, params);
        let first = answers.next().ok_or(ChainError::TooFewEndpoints)??;
        for other in answers {
            if other? != first {
                return Err(ChainError::Disagree(what));
            }
        }
        Ok(first)
    }

    fn ask_all<T: DeserializeOwned>(
        &self,
        method: &str,
        params: Value,
    ) -> impl Iterator<Item = Result<T, ChainError>> {
        (1..).zip(&self.endpoints).map(move |(number, endpoint)| {
            let malformed = |_| RpcError::new(format!("its answer to {method} is malformed"));
            endpoint
                .request(method, params.clone())
                .and_then(|result| serde_json::from_value(result).map_err(malformed))
                .map_err(|error| ChainError::Endpoint(number, error))
        })
    }
}

/// Replaces an endpoint's error by the contract's reason, if it carries one.
fn as_revert(error: ChainError) -> ChainError {
    let ChainError::Endpoint(_, RpcError { data, .. }) = &error else {
        return error;
    };
    let data = data.as_str().and_then(|text| text.parse::<Bytes>().ok());
    data.and_then(|data| revert_reason(&data))
        .map_or(error, ChainError::Reverted)
}

impl Block<'_> {
    /// Calls a view of a contract.
    pub fn call<C: SolCall>(&self, to: Address, call: C) -> Result<C::Return, ChainError> {
        let answer = self.simulate(
            to,
            json!({ "to": to, "data": Bytes::from(call.abi_encode()) }),
        )?;
        C::abi_decode_returns(&answer).map_err(|_| ChainError::NoContract(to))
    }

    /// Calls many views of a contract with few requests. The results are in the same order.
    pub fn call_all<C: SolCall>(
        &self,
        to: Address,
        calls: impl IntoIterator<Item = C>,
    ) -> Result<Vec<C::Return>, ChainError> {
        let began = Instant::now();
        let calls = calls.into_iter().map(|call| Bytes::from(call.abi_encode()));
        let mut results = Vec::new();
        for calls in calls.collect::<Vec<_>>().chunks(VIEWS_MAX) {
            if began.elapsed() > VIEWS_WITHIN {
                return Err(ChainError::TooSlow);
            }
            let views = Views::constructorCall {
                target: to,
                calls: calls.to_vec(),
            };
            let creation = [&Views::BYTECODE[..], &views.abi_encode()[..]].concat();
            let answer = self.simulate(to, json!({ "data": Bytes::from(creation) }))?;
            let answers = Vec::<Bytes>::abi_decode(&answer).ok();
            let answers = answers.filter(|answers| answers.len() == calls.len());
            for answer in answers.ok_or(ChainError::NoContract(to))? {
                let result = C::abi_decode_returns(&answer);
                results.push(result.map_err(|_| ChainError::NoContract(to))?);
            }
        }
        Ok(results)
    }

    /// Runs `eth_call`. No view that we ask of our contracts reverts, so a `contract` that does is
    /// not ours.
    fn simulate(&self, contract: Address, call: Value) -> Result<Bytes, ChainError> {
        let params = json!([call, self.header.number]);
        match self.chain.agreed("a contract's state", "eth_call", params) {
            Err(ChainError::Endpoint(_, error)) if error.message.contains("reverted") => {
                Err(ChainError::NoContract(contract))
            }
            answer => answer,
        }
    }

    /// The code at an address. It is empty unless that is a contract.
    pub fn code(&self, of: Address) -> Result<Bytes, ChainError> {
        let params = json!([of, self.header.number]);
        self.chain
            .agreed("a contract's code", "eth_getCode", params)
    }

    /// The number of transactions that an address has sent.
    pub fn nonce(&self, of: Address) -> Result<u64, ChainError> {
        let params = json!([of, self.header.number]);
        let nonce: U64 = self
            .chain
            .agreed("a nonce", "eth_getTransactionCount", params)?;
        Ok(nonce.to())
    }

    /// What an address has of the chain's own coin, in wei.
    pub fn coins(&self, of: Address) -> Result<U256, ChainError> {
        self.chain.agreed(
            "a balance",
            "eth_getBalance",
            json!([of, self.header.number]),
        )
    }
}
