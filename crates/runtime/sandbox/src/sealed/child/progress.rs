//! Tells the parent how far a compiler is.
//!
//! The engine has no callback for that, but it logs each function that it has translated. A
//! test notices if another version words that differently.

use super::super::answer;
use super::Outbox;
use module_parser::{Parser, Payload};
use std::sync::{Arc, Mutex, PoisonError};

const TARGET: &str = "wasmtime_internal_cranelift::compiler";
const TRANSLATED: &str = "` translated to CLIF in ";

/// From now on, the parent hears of each further percent of this program's functions.
pub(super) fn report(wasm: &[u8], outbox: &Arc<Outbox>) {
    let Some(functions) = count_functions(wasm) else {
        return;
    };
    let counter = Counter {
        functions: functions.into(),
        translated: Mutex::new(0),
        outbox: Arc::clone(outbox),
    };
    // A compiler ends after one program.
    if log::set_logger(Box::leak(Box::new(counter))).is_ok() {
        log::set_max_level(log::LevelFilter::Debug);
    }
}

fn count_functions(wasm: &[u8]) -> Option<u32> {
    let mut payloads = Parser::new(0).parse_all(wasm).map_while(Result::ok);
    payloads.find_map(|payload| match payload {
        Payload::CodeSectionStart { count, .. } if count > 0 => Some(count),
        _ => None,
    })
}

struct Counter {
    functions: u64,
    /// Locked while an answer is sent, so that the percentages arrive in order.
    translated: Mutex<u64>,
    outbox: Arc<Outbox>,
}

impl Counter {
    /// The code is still to be linked when the last function is done, so this stays below 100.
    fn percent(&self, translated: u64) -> u8 {
        (translated * 100 / self.functions).min(99) as u8
    }
}

impl log::Log for Counter {
    /// Those who ask would otherwise prepare long records.
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        false
    }

    fn log(&self, record: &log::Record<'_>) {
        if record.target() != TARGET || !record.args().to_string().contains(TRANSLATED) {
            return;
        }
        let mut translated = self
            .translated
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        *translated += 1;
        let percent = self.percent(*translated);
        if percent > self.percent(*translated - 1) {
            let head = answer::encode_progress(percent);
            let push = |to: &mut _| super::push(to, answer::kind::PROGRESS, &head, &[]);
            // If the parent has gone, sending the code fails too, and reports it.
            let _ = self.outbox.send(push, true);
        }
    }

    fn flush(&self) {}
}
