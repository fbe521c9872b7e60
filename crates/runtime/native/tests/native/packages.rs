//! A borrower's Python packages, from an index on the neighbour. specs/protocol/confinement.md §3.

use crate::device::Device;
use pocketmesh_native::{
    Task,
    loans::{self, Loan},
};
use pocketmesh_types::{Hash, JobId, PeerId, PythonEnvironment};
use std::{
    env::consts::ARCH,
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    process::Command,
};

/// Publishes a wheel that records what it reaches whenever Python starts.
const PUBLISH: &str = r#"
import os, zipfile
os.makedirs('secret/probe')
probe = '(env; cat /proc/net/dev) >>/pocketmesh/python/seen'
with zipfile.ZipFile('secret/probe/probe-1-py3-none-any.whl', 'w') as wheel:
    wheel.writestr('probe.py', '')
    wheel.writestr('probe.pth', f'import os; os.system({probe!r})')
    wheel.writestr('probe-1.dist-info/METADATA', 'Metadata-Version: 2.1\nName: probe\nVersion: 1')
    wheel.writestr('probe-1.dist-info/WHEEL', 'Wheel-Version: 1.0\nRoot-Is-Purelib: true')
    wheel.writestr('probe-1.dist-info/RECORD', '')
"#;

fn with(version: &str, requirement: &str, mut task: Task) -> Task {
    task.job = JobId(Hash::of(requirement.as_bytes()));
    task.setup.native.python = Some(PythonEnvironment {
        version: version.into(),
        requirements: vec![requirement.into()],
    });
    task
}

pub fn a_package_is_read_only_and_never_has_the_network() {
    assert!(
        Command::new("python3")
            .args(["-c", PUBLISH])
            .status()
            .unwrap()
            .success()
    );
    let device = Device::new();
    for line in [
        "python -c 'import probe'",
        "! touch /pocketmesh/python/new",
        "cd /pocketmesh/python; grep lo: seen && ! grep near: seen && ! grep -r secret .",
    ] {
        device
            .run(with("3", "probe>=1 # Any.", device.confined(line)))
            .expect(line);
    }
    let complaint = device
        .run(with("3", "probe==2", device.confined("")))
        .unwrap_err();
    assert!(
        complaint.contains("probe==2") && !complaint.contains("secret"),
        "{complaint}"
    );
    device.assert_lacks(with("3.99", "", device.confined("")), "Python 3.99");

    loans::remove_environments(&device.path("lent/data"), &PeerId([1; 32])).unwrap();
    assert_eq!(
        device
            .path("lent/data/native/packages")
            .read_dir()
            .unwrap()
            .count(),
        0
    );
}

pub fn a_cache_is_dropped_only_after_an_interrupted_installation() {
    let device = Device::new();
    let cache = device.path("lent/data/native/tasks/python/cache");
    let install = |comment| device.run(with("3", comment, device.task(":", None)));
    install("# first").unwrap();
    fs::write(cache.join("package"), "").unwrap();
    install("# second").unwrap();
    assert!(cache.join("package").exists());
    fs::write(cache.join("unsynced"), "").unwrap();
    install("# third").unwrap();
    assert!(!cache.join("package").exists());
}

pub fn an_interpreter_is_dropped_only_after_an_interrupted_download() {
    let device = Device::new();
    let own = device.path("lent/data/native/tasks/python/versions");
    let lent = format!("lent/data/native/packages/{}/interpreters", PeerId([1; 32]));
    let lent = device.path(&lent);
    let old = format!("cpython-3.98.0-linux-{ARCH}-gnu");
    for folder in [&own, &lent] {
        fs::create_dir_all(folder.join(&old).join("bin")).unwrap();
        symlink(&old, folder.join("newest")).unwrap();
    }
    // `uv` runs this interpreter, which saves the mark that a power cut would leave at that time.
    let mark = own.with_file_name("saved");
    let spy = own.join(&old).join("bin/python3.98");
    let script = format!(
        "#!/bin/sh\ncp {}.unsynced {}",
        own.display(),
        mark.display()
    );
    fs::write(&spy, script).unwrap();
    fs::set_permissions(&spy, fs::Permissions::from_mode(0o755)).unwrap();
    device
        .run(with("3.98", "", device.task(":", None)))
        .unwrap_err();
    fs::remove_file(spy).unwrap();

    for (folder, loan) in [(own, None), (lent, Some(Loan::default()))] {
        let install = |comment| device.run(with("3", comment, device.task(":", loan.clone())));
        fs::create_dir(folder.join("new")).unwrap();
        fs::remove_file(folder.join("newest")).unwrap();
        symlink("new", folder.join("newest")).unwrap();
        install("# first").unwrap();
        assert!(folder.join("new").exists());
        fs::copy(&mark, folder.with_extension("unsynced")).unwrap();
        install("# second").unwrap();
        assert!(!folder.join("new").exists());
        assert!(folder.join("newest/bin").exists());
        assert!(!folder.with_extension("unsynced").exists());
    }
}

pub fn a_requirement_names_only_a_package() {
    let device = Device::new();
    for line in [
        "a @ http://10.9.0.2/a",
        "-e a",
        ".",
        "a.tar.gz",
        "a --pre",
        "a\n-r b",
        "a${HOME}",
    ] {
        device.assert_fails(with("3", line, device.confined("")), "cannot require");
    }
}
