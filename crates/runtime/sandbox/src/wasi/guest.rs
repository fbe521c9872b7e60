//! The calling program: its memory, whose pointers are never trusted, and its fuel.
//!
//! Every call is charged before it does anything. So a loop of calls ends as surely as a loop of
//! instructions.

use super::errno::Errno;
use super::host::Host;
use std::ops::Range;
use wasmtime::{AsContextMut, Caller, Extern, Memory, StoreContextMut, Trap};

/// Fuel of every call. Entering the host and returning takes about 50 ns.
pub(super) const CALL_FUEL: u64 = 100;
/// Fuel of each byte that a call moves.
pub(super) const BYTE_FUEL: u64 = 1;
/// Fuel of each list entry that a call visits.
pub(super) const ITEM_FUEL: u64 = 10;
/// How many list entries a call visits at most, as on other systems (`IOV_MAX`).
pub(super) const ITEMS_MAX: u32 = 1024;

/// Why a call failed.
pub(super) enum CallError {
    /// The call returns this error, and the program continues.
    Errno(Errno),
    Terminate(wasmtime::Error),
}

impl From<Errno> for CallError {
    fn from(errno: Errno) -> Self {
        Self::Errno(errno)
    }
}

impl From<wasmtime::Error> for CallError {
    fn from(error: wasmtime::Error) -> Self {
        Self::Terminate(error)
    }
}

/// The result of a host function.
pub(super) type CallResult<T = ()> = Result<T, CallError>;

/// The program that made the call.
pub(super) struct Guest<'a>(Caller<'a, Host>);

/// Charges for a call, runs `body`, and returns the error number that the program receives.
pub(super) fn call(
    caller: Caller<'_, Host>,
    body: impl FnOnce(&mut Guest<'_>) -> CallResult,
) -> wasmtime::Result<i32> {
    let mut guest = Guest(caller);
    match guest.charge(CALL_FUEL).and_then(|()| body(&mut guest)) {
        Ok(()) => Ok(0),
        Err(CallError::Errno(errno)) => Ok(i32::from(errno as u16)),
        Err(CallError::Terminate(error)) => Err(error),
    }
}

/// Charges fuel, including what is still unpaid for memory that the program was granted. Fails if
/// there is not enough left.
pub(crate) fn charge(mut store: StoreContextMut<'_, Host>, fuel: u64) -> wasmtime::Result<()> {
    let unpaid_fuel = store.data_mut().limiter().unpaid_fuel();
    let left = store
        .get_fuel()?
        .checked_sub(fuel.saturating_add(unpaid_fuel));
    store.set_fuel(left.unwrap_or(0))?;
    if left.is_none() {
        Err(Trap::OutOfFuel.into())
    } else {
        Ok(())
    }
}

impl Guest<'_> {
    pub(super) fn host(&mut self) -> &mut Host {
        self.0.data_mut()
    }

    /// Charges fuel. If there is not enough, the program ends.
    pub(super) fn charge(&mut self, fuel: u64) -> CallResult {
        Ok(charge(self.0.as_context_mut(), fuel)?)
    }

    /// The fuel used so far.
    pub(super) fn fuel_used(&self) -> CallResult<u64> {
        Ok(self
            .0
            .data()
            .fuel_limit
            .0
            .saturating_sub(self.0.get_fuel()?))
    }

    /// The program's memory together with the host state.
    pub(super) fn split(&mut self) -> CallResult<(&mut [u8], &mut Host)> {
        let memory = self.memory()?;
        Ok(memory.data_and_store_mut(&mut self.0))
    }

    /// The range of `len` bytes at `at`, if they lie in the program's memory.
    pub(super) fn range(&mut self, at: u32, len: u32) -> CallResult<Range<usize>> {
        let size = self.memory()?.data_size(&self.0);
        let start = at as usize;
        let len = len as usize;
        match start.checked_add(len) {
            Some(end) if end <= size => Ok(start..end),
            _ => Err(Errno::Fault.into()),
        }
    }

    pub(super) fn bytes(&mut self, at: u32, len: u32) -> CallResult<&mut [u8]> {
        let range = self.range(at, len)?;
        Ok(&mut self.split()?.0[range])
    }

    pub(super) fn write(&mut self, at: u32, bytes: &[u8]) -> CallResult {
        let len = u32::try_from(bytes.len()).map_err(|_| Errno::Fault)?;
        self.bytes(at, len)?.copy_from_slice(bytes);
        Ok(())
    }

    /// Checks that a result of `len` bytes can be written to `at`. Functions call this before they
    /// change anything.
    pub(super) fn check(&mut self, at: u32, len: u32) -> CallResult {
        self.range(at, len).map(drop)
    }

    pub(super) fn write_u32(&mut self, at: u32, value: u32) -> CallResult {
        self.write(at, &value.to_le_bytes())
    }

    pub(super) fn write_u64(&mut self, at: u32, value: u64) -> CallResult {
        self.write(at, &value.to_le_bytes())
    }

    fn memory(&mut self) -> CallResult<Memory> {
        if let Some(memory) = self.0.data().memory {
            return Ok(memory);
        }
        match self.0.get_export("memory") {
            Some(Extern::Memory(memory)) => {
                self.0.data_mut().memory = Some(memory);
                Ok(memory)
            }
            _ => Err(Errno::Fault.into()),
        }
    }
}
