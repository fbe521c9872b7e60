//! What the kernel protects the system from if a program breaks out of its executor.

use pocketmesh_cli::finding::Finding;
use pocketmesh_sandbox::sealed::Seal;

/// One kernel feature that seals an executor: what it does, what its absence means, and the remedy.
struct Feature {
    what: &'static str,
    is_active: bool,
    does: &'static str,
    without: &'static str,
    remedy: &'static str,
}

/// One finding for the whole seal, and one for each feature.
pub fn findings(seal: &Seal) -> Vec<Finding> {
    let features = features(seal);
    let mut findings = vec![match seal.is_tight() {
        true => Finding::ok(
            "sandbox",
            "a program that broke out of WebAssembly would reach no file, socket or process",
        ),
        false => Finding::lacks(
            "sandbox",
            "a program that broke out of WebAssembly would reach what this user may reach",
        )
        .remedy(
            "work only for people you trust, or run the daemon as a user that owns nothing else",
        ),
    }];
    findings.extend(features.into_iter().map(|feature| match feature.is_active {
        true => Finding::ok(feature.what, feature.does),
        false => Finding::lacks(feature.what, feature.without).remedy(feature.remedy),
    }));
    findings
}

/// Whether this is the finding for a single feature.
pub fn is_feature(finding: &Finding) -> bool {
    finding.what.starts_with("sandbox: ")
}

fn landlock(seal: &Seal) -> Feature {
    Feature {
        what: "sandbox: landlock",
        is_active: seal.landlock.is_some(),
        does: match seal.landlock {
            Some(6..) => "no file can be opened, no TCP connection made, no signal sent",
            Some(4 | 5) => "no file can be opened, no TCP connection made",
            _ => "no file can be opened",
        },
        without: if seal.system_calls {
            "only seccomp keeps executors from your files"
        } else {
            "executors can open your files"
        },
        remedy: "use Linux 5.13 or later, with `landlock` among the kernel's security modules \
                 (lsm=…); Android offers it to no app",
    }
}

fn features(seal: &Seal) -> Vec<Feature> {
    let feature = |what, is_active, does, without, remedy| Feature {
        what,
        is_active,
        does,
        without,
        remedy,
    };
    vec![
        feature(
            "sandbox: seccomp",
            seal.system_calls,
            "the kernel refuses all system calls but the few that an executor needs",
            "executors can make any system call",
            "use Linux on x86-64 or ARM64, with seccomp; containers may have to allow it",
        ),
        landlock(seal),
        feature(
            "sandbox: pipes",
            seal.descriptors_closed,
            "executors have three pipes open and nothing else",
            "executors may inherit the daemon's open files",
            "use Linux 5.9 or later",
        ),
        feature(
            "sandbox: setuid",
            seal.no_new_privileges,
            "executors cannot gain privileges by starting another program",
            "executors could gain privileges by starting another program",
            "use Linux 3.5 or later",
        ),
        feature(
            "sandbox: root",
            seal.no_capabilities,
            "executors have no capabilities, even if the daemon has",
            "executors keep the daemon's capabilities",
            "do not run the daemon as root",
        ),
        feature(
            "sandbox: privacy",
            seal.undumpable,
            "no other program can read an executor's memory, and it leaves no core dump",
            "other programs of this user can read an executor's memory",
            "run the daemon on Linux",
        ),
        feature(
            "sandbox: limits",
            seal.resource_limits,
            "the kernel limits the executors' memory, time and files",
            "only the sandbox itself limits what executors use",
            "allow the daemon to lower its limits (setrlimit)",
        ),
        feature(
            "sandbox: priority",
            seal.idle_priority,
            "other people's tasks get only processor time that nothing else needs",
            "other people's tasks compete with your own programs",
            "share fewer cores with `pocketmesh config set provide.cores N`",
        ),
        feature(
            "sandbox: lifeline",
            seal.dies_with_parent,
            "the kernel ends them when the daemon dies",
            "an executor may outlive a daemon that was killed, until its task ends",
            "run the daemon on Linux",
        ),
    ]
}
