//! A chain in this process, on revm. It answers the requests that this crate makes, and some of
//! anvil's for tests. Each transaction gets a block at once. Only a [`lasting`](Devnet::lasting) one is
//! saved.
//!
//! With [`Limits`], it refuses what public endpoints refuse.

mod lasting;
mod limits;
pub mod machine;
mod record;

pub use lasting::OpenError;
pub use limits::Limits;

use crate::chain::USUAL_GAS_PRICE;
use crate::rpc::{Endpoint, Header, Log, Receipt, RpcError, TOO_MANY_REQUESTS};
use crate::unix_seconds;
use alloy_consensus::{Signed, TxLegacy};
use alloy_primitives::{Address, B256, Bytes, U64, U128, U256, keccak256};
use axum::{Json, Router, extract::State, http::StatusCode, routing::post};
use limits::Requests;
use machine::{Execution, Machine, Message};
use parking_lot::Mutex;
use record::{Change, Record};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use std::{collections::VecDeque, io, sync::Arc};
use tokio::net::TcpListener;

/// The newest blocks whose state can be read, as on a node without an archive.
const STATES_KEPT: usize = 128;

/// The chain.
#[derive(Debug)]
pub struct Devnet(Mutex<Blocks>);

#[derive(Debug)]
struct Blocks {
    blocks: Vec<Block>,
    /// The states after the newest blocks, oldest first. Never empty.
    states: VecDeque<Machine>,
    /// How far the clock was put ahead, in seconds.
    ahead: u64,
    /// Counts blocks, including replaced ones, so that no two have the same hash.
    mined: u64,
    limits: Limits,
    requests: Requests,
    gas_used: u64,
    /// Set if the chain lasts. Strangers may use such a one, and cannot steer it.
    record: Option<Record>,
}

#[derive(Debug)]
struct Block {
    header: Header,
    transaction: Option<(B256, Receipt)>,
    logs: Vec<Log>,
}

#[derive(Deserialize)]
struct Call {
    #[serde(default)]
    from: Address,
    to: Option<Address>,
    data: Bytes,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Filter {
    address: Vec<Address>,
    from_block: U64,
    to_block: U64,
}

impl Devnet {
    /// A chain with one empty block.
    pub fn new(chain_id: u64) -> Self {
        Self::beginning_at(chain_id, unix_seconds())
    }

    fn beginning_at(chain_id: u64, time: u64) -> Self {
        let mut blocks = Blocks {
            blocks: Vec::new(),
            states: VecDeque::new(),
            ahead: 0,
            mined: 0,
            limits: Limits::default(),
            requests: Requests::default(),
            gas_used: 0,
            record: None,
        };
        blocks.push(Machine::new(chain_id, time), None);
        Self(Mutex::new(blocks))
    }

    /// Replaces its limits.
    pub fn limit(&self, limits: Limits) {
        self.0.lock().limits = limits;
    }

    /// Answers JSON-RPC over HTTP, until the future is dropped.
    pub async fn serve(self: Arc<Self>, listener: TcpListener) -> io::Result<()> {
        axum::serve(
            listener,
            Router::new().route("/", post(answer)).with_state(self),
        )
        .await
    }
}

async fn answer(
    State(devnet): State<Arc<Devnet>>,
    Json(mut request): Json<Value>,
) -> Result<Json<Value>, StatusCode> {
    let params = request
        .get_mut("params")
        .map(Value::take)
        .unwrap_or_default();
    let method = request["method"].as_str().unwrap_or_default();
    let mut answer = json!({ "jsonrpc": "2.0", "id": request["id"] });
    match devnet.request(method, params) {
        Ok(result) => answer["result"] = result,
        Err(error) if error.code == TOO_MANY_REQUESTS => return Err(StatusCode::TOO_MANY_REQUESTS),
        Err(error) => answer["error"] = json!(error),
    }
    Ok(Json(answer))
}

impl Endpoint for Devnet {
    fn request(&self, method: &str, params: Value) -> Result<Value, RpcError> {
        let chain = &mut *self.0.lock();
        // The other methods steer a test.
        if method.starts_with("eth_") {
            chain
                .requests
                .admit(chain.limits, unix_seconds() + chain.ahead)?;
        }
        match method {
            "eth_chainId" => reply(U64::from(chain.newest().chain_id)),
            "eth_gasPrice" => reply(U128::from(USUAL_GAS_PRICE)),
            "eth_getBlockByNumber" => {
                let block = chain.blocks.get(chain.number(&params[0])? as usize);
                let block = block.filter(|block| chain.keeps(block));
                reply(block.map(|block| block.header))
            }
            "eth_getBalance" => reply(chain.state(&params[1])?.account(param(&params[0])?).balance),
            "eth_getTransactionCount" => {
                let account = chain.state(&params[1])?.account(param(&params[0])?);
                reply(U64::from(account.nonce))
            }
            "eth_getCode" => reply(chain.state(&params[1])?.code(param(&params[0])?)),
            "eth_call" => {
                let state = chain.state(&params[1])?;
                reply(simulate(state, param(&params[0])?, state.time)?.output)
            }
            "eth_estimateGas" => {
                let ran = simulate(chain.newest(), param(&params[0])?, chain.next_time())?;
                reply(U64::from(ran.gas_used))
            }
            "eth_sendRawTransaction" => {
                reply(chain.mine_transaction(&param::<Bytes>(&params[0])?, chain.next_time())?)
            }
            "eth_getTransactionReceipt" => reply(chain.receipt(param(&params[0])?)),
            "eth_getLogs" => reply(chain.logs(&param(&params[0])?)?),
            "anvil_setBalance" if chain.record.is_some() => {
                reply(chain.fund(param(&params[0])?, chain.next_time())?)
            }
            _ if chain.record.is_some() => Err(RpcError::new("this devnet has no such method")),
            "anvil_setBalance" => {
                let mut state = chain.next_state();
                state.set_balance(param(&params[0])?, param::<U256>(&params[1])?);
                chain.push(state, None);
                reply(())
            }
            "evm_mine" => {
                chain.push(chain.next_state(), None);
                reply(())
            }
            "evm_increaseTime" => {
                chain.ahead += u64::from(param::<u32>(&params[0])?);
                reply(())
            }
            "anvil_rollback" => reply(chain.roll_back(param(&params[0])?)?),
            _ => Err(RpcError::new("this devnet has no such method")),
        }
    }
}

impl Blocks {
    fn newest(&self) -> &Machine {
        self.states.back().expect("the newest state is always kept")
    }

    /// The number of a block, which may be given as a word such as `latest`.
    fn number(&self, block: &Value) -> Result<u64, RpcError> {
        match block.as_str() {
            Some("latest" | "finalized" | "pending") => Ok(self.newest().block),
            _ => Ok(param::<U64>(block)?.to()),
        }
    }

    fn state(&self, block: &Value) -> Result<&Machine, RpcError> {
        let number = self.number(block)?;
        let state = self.states.iter().find(|state| state.block == number);
        // As in the node's trie/errors.go.
        state.ok_or_else(|| RpcError::new("missing trie node"))
    }

    fn keeps(&self, block: &Block) -> bool {
        !self
            .limits
            .drops(block.header.number.to(), self.newest().block)
    }

    fn next_time(&self) -> u64 {
        self.newest().time.max(unix_seconds() + self.ahead)
    }

    fn next_state(&self) -> Machine {
        self.state_at(self.next_time())
    }

    /// The state with which a next block begins at this time.
    fn state_at(&self, time: u64) -> Machine {
        let mut state = self.newest().clone();
        state.block += 1;
        state.time = time;
        state
    }

    fn mine_transaction(&mut self, raw: &[u8], time: u64) -> Result<B256, RpcError> {
        let signed = Signed::<TxLegacy>::rlp_decode(&mut &*raw).map_err(RpcError::new)?;
        let from = signed.recover_signer().map_err(RpcError::new)?;
        let transaction = signed.strip_signature();
        let mut state = self.state_at(time);
        if transaction.chain_id != Some(state.chain_id) {
            return Err(RpcError::new("the transaction is for another chain"));
        }
        if transaction.nonce != state.account(from).nonce {
            return Err(RpcError::new("the nonce is not the next one"));
        }
        let message = Message {
            from,
            to: transaction.to,
            input: transaction.input,
            value: transaction.value,
            gas_limit: transaction.gas_limit.min(machine::GAS_LIMIT),
            gas_price: transaction.gas_price,
        };
        let execution = state.commit(message).map_err(RpcError::new)?;
        self.keep(&state, Change::Transaction(Bytes::copy_from_slice(raw)))?;
        self.gas_used += execution.gas_used;
        let hash = keccak256(raw);
        self.push(state, Some((hash, execution)));
        Ok(hash)
    }

    fn push(&mut self, state: Machine, transaction: Option<(B256, Execution)>) {
        self.mined += 1;
        let header = Header {
            number: U64::from(state.block),
            hash: keccak256([self.mined.to_be_bytes(), state.time.to_be_bytes()].concat()),
            timestamp: U64::from(state.time),
        };
        self.blocks.push(Block::new(header, transaction));
        self.states.push_back(state);
        if self.states.len() > STATES_KEPT {
            self.states.pop_front();
        }
    }

    /// Drops the newest blocks with their transactions, as a reorg does.
    fn roll_back(&mut self, depth: usize) -> Result<(), RpcError> {
        if depth >= self.states.len() {
            return Err(RpcError::new("the state of that block is not kept"));
        }
        self.states.truncate(self.states.len() - depth);
        self.blocks.truncate(self.blocks.len() - depth);
        Ok(())
    }

    fn receipt(&self, wanted: B256) -> Option<Receipt> {
        let mut transactions = self
            .blocks
            .iter()
            .rev()
            .take_while(|block| self.keeps(block))
            .filter_map(|block| block.transaction);
        transactions.find_map(|(hash, receipt)| (hash == wanted).then_some(receipt))
    }

    fn logs(&self, filter: &Filter) -> Result<Vec<&Log>, RpcError> {
        let [first, last] = [filter.from_block, filter.to_block].map(|number| number.to::<u64>());
        self.limits.check_logs(first, last, self.newest().block)?;
        let blocks = self.blocks.iter().skip(filter.from_block.saturating_to());
        let logs = blocks
            .take_while(|block| block.header.number <= filter.to_block)
            .flat_map(|block| &block.logs)
            .filter(|log| filter.address.contains(&log.address));
        Ok(logs.collect())
    }
}

impl Block {
    fn new(header: Header, transaction: Option<(B256, Execution)>) -> Self {
        let Some((hash, execution)) = transaction else {
            return Self {
                header,
                transaction: None,
                logs: Vec::new(),
            };
        };
        let receipt = Receipt {
            block_number: header.number,
            block_hash: header.hash,
            status: U64::from(execution.is_success),
        };
        let logs = execution.logs.into_iter().map(|log| Log {
            address: log.address,
            topics: log.topics().to_vec(),
            data: log.data.data,
            block_number: header.number,
            transaction_hash: hash,
        });
        Self {
            header,
            transaction: Some((hash, receipt)),
            logs: logs.collect(),
        }
    }
}

fn simulate(state: &Machine, call: Call, time: u64) -> Result<Execution, RpcError> {
    let message = Message::free(call.from, call.to.into(), call.data);
    let execution = state.simulate(message, time).map_err(RpcError::new)?;
    if execution.is_success {
        return Ok(execution);
    }
    Err(RpcError {
        data: json!(execution.output),
        ..RpcError::new("execution reverted")
    })
}

fn param<T: DeserializeOwned>(value: &Value) -> Result<T, RpcError> {
    T::deserialize(value).map_err(RpcError::new)
}

fn reply(result: impl Serialize) -> Result<Value, RpcError> {
    serde_json::to_value(result).map_err(RpcError::new)
}
