//! The state of an EVM, and calls that change it. It knows neither blocks nor signatures.

use alloy_primitives::{Address, Bytes, Log, TxKind, U256};
use revm::{
    Context, DatabaseCommit, DatabaseRef, ExecuteEvm, MainBuilder, MainContext,
    context::{
        TxEnv,
        result::{ExecResultAndState, ExecutionResult},
    },
    database::{InMemoryDB, WrapDatabaseRef},
    primitives::hardfork::SpecId,
    state::{AccountInfo, Bytecode},
};

/// The most gas for a call.
pub const GAS_LIMIT: u64 = 16_000_000;

/// Accounts and contracts. A clone is a snapshot.
#[derive(Debug, Clone)]
pub struct Machine {
    state: InMemoryDB,
    pub chain_id: u64,
    pub block: u64,
    /// In seconds since 1970.
    pub time: u64,
}

/// A call or a creation.
#[derive(Debug, Clone)]
pub struct Message {
    pub from: Address,
    pub to: TxKind,
    pub input: Bytes,
    /// In wei, like the price.
    pub value: U256,
    pub gas_limit: u64,
    pub gas_price: u128,
}

impl Message {
    /// One that costs nothing.
    pub fn free(from: Address, to: TxKind, input: Bytes) -> Self {
        Self {
            from,
            to,
            input,
            value: U256::ZERO,
            gas_limit: GAS_LIMIT,
            gas_price: 0,
        }
    }
}

/// How a message has ended.
#[derive(Debug, Clone)]
pub struct Execution {
    pub is_success: bool,
    /// What it has returned, or reverted with.
    pub output: Bytes,
    pub gas_used: u64,
    pub logs: Vec<Log>,
}

/// A message that no block could contain, for example because its sender cannot pay for it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(String);

impl Machine {
    /// An empty chain.
    pub fn new(chain_id: u64, time: u64) -> Self {
        Self {
            state: InMemoryDB::default(),
            chain_id,
            block: 0,
            time,
        }
    }

    /// The coins and the nonce of an address.
    pub fn account(&self, address: Address) -> AccountInfo {
        let Ok(account) = self.state.basic_ref(address);
        account.unwrap_or_default()
    }

    /// The code at an address. It is empty unless that is a contract.
    pub fn code(&self, address: Address) -> Bytes {
        let Ok(code) = self.state.code_by_hash_ref(self.account(address).code_hash);
        code.original_bytes()
    }

    /// Makes coins out of nothing.
    pub fn set_balance(&mut self, address: Address, balance: U256) {
        let account = AccountInfo {
            balance,
            ..self.account(address)
        };
        self.state.insert_account_info(address, account);
    }

    /// Turns an address into a contract.
    pub fn set_code(&mut self, address: Address, code: Bytes) {
        let account = self.account(address).with_code(Bytecode::new_legacy(code));
        self.state.insert_account_info(address, account);
    }

    /// Runs a message, and keeps its effects.
    pub fn commit(&mut self, message: Message) -> Result<Execution, Invalid> {
        let ran = self.run(message, self.time)?;
        self.state.commit(ran.state);
        Ok(ran.result.into())
    }

    /// Runs a message at this time, and forgets its effects.
    pub fn simulate(&self, message: Message, time: u64) -> Result<Execution, Invalid> {
        Ok(self.run(message, time)?.result.into())
    }

    fn run(
        &self,
        message: Message,
        time: u64,
    ) -> Result<ExecResultAndState<ExecutionResult>, Invalid> {
        let transaction = TxEnv {
            caller: message.from,
            kind: message.to,
            data: message.input,
            value: message.value,
            gas_limit: message.gas_limit,
            gas_price: message.gas_price,
            nonce: self.account(message.from).nonce,
            chain_id: Some(self.chain_id),
            ..TxEnv::default()
        };
        Context::mainnet()
            .with_db(WrapDatabaseRef(&self.state))
            .modify_cfg_chained(|config| {
                config.set_spec_and_mainnet_gas_params(SpecId::CANCUN);
                config.chain_id = self.chain_id;
            })
            .modify_block_chained(|block| {
                block.number = U256::from(self.block);
                block.timestamp = U256::from(time);
            })
            .build_mainnet()
            .transact(transaction)
            .map_err(|error| Invalid(error.to_string()))
    }
}

impl From<ExecutionResult> for Execution {
    fn from(result: ExecutionResult) -> Self {
        let is_success = result.is_success();
        Self {
            is_success,
            output: result.output().cloned().unwrap_or_default(),
            gas_used: result.gas().tx_gas_used(),
            logs: if is_success {
                result.into_logs()
            } else {
                Vec::new()
            },
        }
    }
}
