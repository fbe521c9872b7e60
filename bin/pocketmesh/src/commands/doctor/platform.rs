//! What the operating system denies to executors. On most desktops there is nothing to report.

use pocketmesh_cli::finding::Finding;
use pocketmesh_home::{Sandbox, SandboxExecutor};
use pocketmesh_sandbox::platform::{Platform, has_address_space_for};
use std::process::Command;

/// The API level of Android 12, which began to kill the child processes of apps.
const ANDROID_12: u32 = 31;
/// The property behind the developer option that turns this off.
const KILLER_PROPERTY: &str = "persist.sys.fflag.override.settings_enable_monitor_phantom_procs";

/// One finding for each restriction that was found.
pub fn findings(sandbox: Sandbox, platform: Platform) -> Vec<Finding> {
    let addresses = platform.scarce_address_space.then(|| {
        let text = if has_address_space_for(1) {
            "scarce, as on most phones: each task takes a little longer to start"
        } else {
            "scarce: tasks reserve little of it, and run more slowly"
        };
        Finding::ok("address space", text)
    });
    let kernel = (!platform.has_unnamed_files).then(|| {
        let text = "it lacks memfd_create: programs cannot run";
        Finding::fails("kernel", text).remedy("upgrade to Linux 3.17 or later")
    });
    [
        kernel,
        addresses,
        cpu_share(sandbox),
        process_killer(),
        wsl(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// The duty cycle needs a process to stop, and the clock of that process.
fn cpu_share(sandbox: Sandbox) -> Option<Finding> {
    let remedy = if cfg!(not(target_os = "linux")) {
        "share fewer cores with `pocketmesh config set provide.cores N`"
    } else if sandbox.executor == SandboxExecutor::InProcess {
        "run `pocketmesh config set sandbox.executor sealed`"
    } else {
        return None;
    };
    let text = "cannot be enforced: each task may use a whole core";
    Some(Finding::lacks("CPU share", text).remedy(remedy))
}

fn process_killer() -> Option<Finding> {
    let level: u32 = android_property("ro.build.version.sdk")?.parse().ok()?;
    if level < ANDROID_12 || android_property(KILLER_PROPERTY)? == "false" {
        return None;
    }
    let text = "may kill long tasks, and the daemon, while Termux is in the background";
    Some(Finding::lacks("Android", text).remedy(
        "turn on \"Disable child process restrictions\" in the developer options; before Android \
         14, see the Termux guide",
    ))
}

/// Windows does not show these settings to Linux, so this cannot say whether they are made.
fn wsl() -> Option<Finding> {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").ok()?;
    release.contains("WSL2").then(|| {
        let text = "by default, Windows stops it after its last terminal, and hides it from other \
                    devices";
        Finding::ok("WSL2", text).remedy(
            "in %UserProfile%\\.wslconfig, set instanceIdleTimeout=-1 under [general], and \
             vmIdleTimeout=-1 and networkingMode=mirrored under [wsl2]; these come from \
             Microsoft's documentation and users' reports, and we have not tried them",
        )
    })
}

/// `None` on other systems, and empty if the property is not set.
pub fn android_property(name: &str) -> Option<String> {
    let output = Command::new("getprop").arg(name).output().ok()?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
