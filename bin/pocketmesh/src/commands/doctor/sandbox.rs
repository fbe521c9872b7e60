//! Checks that programs run here, how well they are sealed off, and how fast they compute.

use super::{platform, seals};
use pocketmesh_api::Builtin;
use pocketmesh_cli::{
    finding::Finding,
    format::{
        quantity::grouped,
        spending::{TYPICAL_SECONDS, are_gifts},
    },
};
use pocketmesh_home::{Provide, Sandbox, SandboxBackend, SandboxExecutor};
use pocketmesh_io::spawn_blocking;
use pocketmesh_local::{self as local, LocalTask, Module};
use pocketmesh_node::DEFAULT_CEILING;
use pocketmesh_sandbox::platform::Platform;
use pocketmesh_types::Price;

/// The smallest program: `(module (func (export "_start")))`.
const SMALLEST: &[u8] = b"\0asm\x01\0\0\0\x01\x04\x01\x60\0\0\x03\x02\x01\0\
      \x07\x0a\x01\x06_start\0\0\x0a\x04\x01\x02\0\x0b";

/// A benchmark and its arguments: about 150 million units of fuel.
const BENCHMARK: Module = Module::Builtin(Builtin::Mandelbrot);
const BENCHMARK_ARGS: [&str; 3] = ["2", "1024", "16"];

/// Runs two programs as the daemon would, and reports how they are sealed and what their work is
/// worth.
pub async fn check(sandbox: Sandbox, provide: &Provide) -> Vec<Finding> {
    let price = provide.price;
    let checked = spawn_blocking(move || {
        let found = Platform::detect();
        let mut findings = vec![programs(sandbox, found)];
        findings.extend(platform::findings(sandbox, found));
        findings.extend(seal(sandbox));
        findings.extend((!are_gifts()).then(|| speed(sandbox, price)));
        findings
    });
    checked
        .await
        .unwrap_or_else(|error| vec![Finding::fails("programs", error.to_string())])
}

fn seal(sandbox: Sandbox) -> Vec<Finding> {
    if sandbox.executor == SandboxExecutor::InProcess {
        let text = "programs run inside the daemon: a flaw in the WebAssembly engine would expose \
                    its key and your files";
        return vec![
            Finding::lacks("sandbox", text)
                .remedy("run `pocketmesh config set sandbox.executor sealed`"),
        ];
    }
    match local::seal(sandbox) {
        Ok(seal) => seals::findings(&seal),
        Err(error) => vec![Finding::fails("sandbox", error.to_string())],
    }
}

/// Measures this device's speed, and says what it earns at its price.
fn speed(sandbox: Sandbox, price: Price) -> Finding {
    let args = BENCHMARK_ARGS.map(str::to_owned).to_vec();
    let task = LocalTask {
        program: BENCHMARK,
        name: "doctor".into(),
        args,
        ..LocalTask::default()
    };
    match local::run(task, sandbox) {
        Ok(ran) if ran.outcome.is_success() && ran.outcome.fuel.0 > 0 => {
            let seconds = ran.processor_time.as_secs_f64() * 1e9 / ran.outcome.fuel.0 as f64;
            judge(price, seconds)
        }
        Ok(ran) => Finding::lacks(
            "price",
            format!("cannot measure this device's speed: {}", ran.outcome.exit),
        ),
        Err(error) => Finding::lacks(
            "price",
            format!("cannot measure this device's speed: {error}"),
        ),
    }
}

/// Only a price that loses most jobs gets a remedy.
fn judge(price: Price, seconds_per_gigafuel: f64) -> Finding {
    if price > DEFAULT_CEILING {
        let text = format!(
            "provide.price is {}, but most jobs pay at most {}",
            price.0, DEFAULT_CEILING.0
        );
        let lower = suggest(seconds_per_gigafuel).min(DEFAULT_CEILING.0);
        return Finding::lacks("price", text)
            .remedy(format!("run `pocketmesh config set provide.price {lower}`"));
    }
    let rate = grouped((price.0 as f64 / seconds_per_gigafuel).round() as u64);
    Finding::ok(
        "price",
        format!("you ask about {rate} nano-credits per processor second"),
    )
}

/// The price at which an hour of work earns as much as on a typical core.
fn suggest(seconds_per_gigafuel: f64) -> u64 {
    let default = Provide::default().price.0 as f64;
    (default * seconds_per_gigafuel / TYPICAL_SECONDS)
        .round()
        .max(1.0) as u64
}

fn programs(sandbox: Sandbox, platform: Platform) -> Finding {
    let task = LocalTask {
        program: Module::Bytes(SMALLEST.to_vec()),
        name: "doctor".into(),
        ..LocalTask::default()
    };
    match local::run(task, sandbox) {
        Ok(ran) if ran.outcome.is_success() => {
            let backend = match sandbox.backend {
                SandboxBackend::Compiled if platform.allows_machine_code => {
                    "compiled to machine code"
                }
                SandboxBackend::Compiled => "interpreted, because this system forbids machine code",
                SandboxBackend::Interpreted => "interpreted",
            };
            Finding::ok("programs", format!("they run, {backend}"))
        }
        Ok(ran) => Finding::fails(
            "programs",
            format!("the smallest program fails: {}", ran.outcome.exit),
        ),
        Err(error) => Finding::fails("programs", error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_of_half_the_speed_should_ask_twice_the_price() {
        assert_eq!(suggest(TYPICAL_SECONDS), Provide::default().price.0);
        assert_eq!(
            suggest(2.0 * TYPICAL_SECONDS),
            2 * Provide::default().price.0
        );
        assert_eq!(suggest(0.0), 1);
    }
}
