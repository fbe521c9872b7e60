//! The memory limit: decides whether a memory, a table or a file may grow.
//!
//! Growth within the limit succeeds and growth beyond it fails, on every machine. The program can
//! observe which, so this is part of the outcome. If a machine cannot provide memory that the limit
//! allows, the task fails there without an outcome.
//!
//! The engine keeps exceptions in a memory of their own, which grows through the same limit.

use crate::run::Termination;
use pocketmesh_types::Fuel;
use wasmtime::{ResourceLimiter, Trap};

/// Tables that a program may have. Compilers emit one.
pub(crate) const TABLES_MAX: u32 = 4;
/// Elements that a table may have. Large interpreters have some ten thousand functions to point to.
pub(crate) const TABLE_ELEMENTS_MAX: usize = 1 << 17;
/// What a table element counts as, whatever its size on this machine.
const ELEMENT_BYTES: u64 = 8;
/// Bytes of memory and tables that one unit of fuel pays for, initially or when growing.
///
/// Measured: the first write to a page of 4 KiB takes 0.3 to 7 µs, as long as 1,000 to 30,000
/// ordinary instructions. It costs 2,048.
pub(crate) const BYTES_PER_FUEL: u64 = 2;
/// The engine's error for growth beyond the maximum that the memory's own type declares. The
/// limiter is not asked about that.
const BEYOND_TYPE: &str = "memory growth exceeds memory type's limits";

/// Counts what one task takes of its memory limit: memory, tables and files.
///
/// It also counts the fuel that the program owes for memory and tables, because the engine does not
/// let fuel be charged while they grow.
#[derive(Debug)]
pub(crate) struct Limiter {
    allowed: u64,
    left: u64,
    /// The total that would have been needed when a memory or table was last refused.
    refused: Option<u64>,
    /// The task's fuel limit.
    fuel: Fuel,
    /// Bytes granted to memories and tables.
    granted: u64,
    /// Fuel charged for them so far.
    charged: u64,
    /// Why this machine could not provide memory that the limit allows.
    fault: Option<String>,
}

impl Limiter {
    pub(crate) fn new(bytes: u64, fuel: Fuel) -> Self {
        Self {
            allowed: bytes,
            left: bytes,
            refused: None,
            fuel,
            granted: 0,
            charged: 0,
            fault: None,
        }
    }

    /// Takes `bytes` from the limit, and returns whether there was room.
    pub(crate) fn take(&mut self, bytes: u64) -> bool {
        let left = self.left.checked_sub(bytes);
        self.left = left.unwrap_or(self.left);
        left.is_some()
    }

    /// Takes `bytes` for a memory or table, and remembers a refusal.
    ///
    /// The engine does not allow fuel to be charged here. The host charges it at the next
    /// opportunity ([`unpaid_fuel`](Self::unpaid_fuel)). A program whose whole fuel limit could
    /// never pay for its memory ends at once. Otherwise it could use memory that its fuel does not
    /// cover.
    fn take_to_grow(&mut self, bytes: u64) -> wasmtime::Result<bool> {
        if !self.take(bytes) {
            self.refused = Some((self.allowed - self.left).saturating_add(bytes));
            return Ok(false);
        }
        self.granted += bytes;
        if self.granted / BYTES_PER_FUEL > self.fuel.0 {
            Err(Trap::OutOfFuel.into())
        } else {
            Ok(true)
        }
    }

    /// Fuel for the memory and tables that were granted since the last call.
    pub(crate) fn unpaid_fuel(&mut self) -> u64 {
        let unpaid_fuel = self.granted / BYTES_PER_FUEL - self.charged;
        self.charged += unpaid_fuel;
        unpaid_fuel
    }

    /// If a memory or table was refused: how much the program needs at least, and how much is
    /// allowed. This explains why a program could not even be instantiated.
    pub(crate) fn shortage(&self) -> Option<Termination> {
        Some(Termination::Memory {
            needs: self.refused?,
            allowed: self.allowed,
        })
    }

    /// Why this machine could not provide memory that the limit allows, if that has happened. The
    /// task then has no outcome, however it ended: if there is no memory for an exception, the
    /// engine reports the same trap for a refusal and for a fault.
    pub(crate) fn fault(&mut self) -> Option<String> {
        self.fault.take()
    }

    /// Returns bytes to the limit.
    pub(crate) fn release(&mut self, bytes: u64) {
        self.left += bytes;
    }

    pub(crate) fn left(&self) -> u64 {
        self.left
    }
}

impl ResourceLimiter for Limiter {
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let declared = maximum.is_none_or(|maximum| desired <= maximum);
        if declared {
            self.take_to_grow((desired - current) as u64)
        } else {
            Ok(false)
        }
    }

    fn memory_grow_failed(&mut self, error: wasmtime::Error) -> wasmtime::Result<()> {
        if error.to_string() == BEYOND_TYPE {
            return Ok(());
        }
        let fault = format!("not enough memory: {error:#}");
        self.fault = Some(fault.clone());
        Err(Termination::Host(fault).into())
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let declared = desired <= maximum.unwrap_or(usize::MAX).min(TABLE_ELEMENTS_MAX);
        if declared {
            self.take_to_grow((desired - current) as u64 * ELEMENT_BYTES)
        } else {
            Ok(false)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RICH: Fuel = Fuel(u64::MAX);

    #[test]
    fn memory_is_paid_for_once_and_never_given_on_credit() -> wasmtime::Result<()> {
        let mut limiter = Limiter::new(u64::MAX, Fuel(40_000));
        assert!(limiter.memory_growing(0, 65536, None)?);
        assert_eq!([limiter.unpaid_fuel(), limiter.unpaid_fuel()], [32_768, 0]);
        assert!(limiter.table_growing(0, 100, None)?);
        assert_eq!(limiter.unpaid_fuel(), 400);
        assert!(
            limiter
                .memory_growing(65536, 131_072, None)
                .is_err_and(|error| error.is::<Trap>())
        );
        Ok(())
    }

    #[test]
    fn memory_and_tables_share_one_limit() -> wasmtime::Result<()> {
        let mut limiter = Limiter::new(65536 + 80, RICH);
        assert!(limiter.memory_growing(0, 65536, None)?);
        assert!(!limiter.table_growing(0, 11, None)?);
        assert!(limiter.table_growing(0, 10, None)?);
        assert!(!limiter.memory_growing(65536, 131_072, None)?);
        Ok(())
    }

    #[test]
    fn released_memory_can_be_taken_again() -> wasmtime::Result<()> {
        let mut limiter = Limiter::new(65536, RICH);
        assert!(limiter.take(1));
        assert!(!limiter.memory_growing(0, 65536, None)?);
        limiter.release(1);
        assert!(limiter.memory_growing(0, 65536, None)?);
        assert_eq!(limiter.left(), 0);
        Ok(())
    }

    #[test]
    fn a_fault_of_the_machine_is_remembered() -> wasmtime::Result<()> {
        let mut limiter = Limiter::new(65536, RICH);
        assert!(!limiter.memory_growing(0, 131_072, None)?);
        limiter.memory_grow_failed(wasmtime::Error::msg(BEYOND_TYPE))?;
        assert_eq!(limiter.fault(), None, "a refusal is no fault");
        let failed = limiter.memory_grow_failed(wasmtime::Error::msg("mmap"));
        assert!(failed.is_err());
        assert!(limiter.fault().is_some_and(|why| why.contains("mmap")));
        Ok(())
    }

    #[test]
    fn a_declared_maximum_binds_the_program() -> wasmtime::Result<()> {
        let mut limiter = Limiter::new(u64::MAX, RICH);
        assert!(!limiter.memory_growing(0, 131_072, Some(65536))?);
        assert!(!limiter.table_growing(0, TABLE_ELEMENTS_MAX + 1, None)?);
        Ok(())
    }
}
