//! A small internet of network namespaces, with servers, routers and the homes behind them.
//!
//! Site N has the public addresses 11.0.N.2 and 2a00:0:N::2. The hosts of its home are in
//! 192.168.N.0/24. Nothing leads out of the namespaces.

use crate::rig::{BINARY, Killed, LIMIT, Testnet, poll};
use serde_json::Value;
use std::{
    cell::RefCell,
    collections::BTreeMap,
    env,
    fs::{self, File},
    io::{self, Write},
    path::PathBuf,
    process::{Command, Stdio},
    thread,
};
use tempfile::TempDir;

/// A router that keeps the port of a connection.
pub const CONE: &str = "masquerade";
/// A router that draws a new port for each connection.
pub const SYMMETRIC: &str = "masquerade fully-random";

/// Namespaces, which are deleted when this is dropped.
pub struct Lab {
    folder: TempDir,
    hosts: RefCell<Vec<String>>,
    /// The binaries of the hosts that run another release.
    installed: RefCell<BTreeMap<String, PathBuf>>,
}

/// A daemon in the lab.
pub struct Device {
    pub home: PathBuf,
    pub process: Killed,
    binary: PathBuf,
}

impl Lab {
    /// `None` if this user or this kernel cannot have namespaces with a NAT.
    pub fn new() -> Option<Self> {
        let lab = Self {
            folder: tempfile::tempdir().expect("a folder"),
            hosts: RefCell::default(),
            installed: RefCell::default(),
        };
        let check = "nft add table nat && ip link add type veth && ip link add type bridge";
        let tried = Command::new("unshare")
            .args(["--net", "sh", "-c", check])
            .output();
        if !tried.is_ok_and(|output| output.status.success()) {
            // The test harness would hide `eprintln!`.
            let _ = writeln!(io::stderr(), "skipped: needs root, iproute2 and nftables");
            return None;
        }
        lab.add("internet");
        Some(lab)
    }

    fn namespace(&self, host: &str) -> String {
        let unique = self.folder.path().file_name().expect("a name");
        format!("{host}{}", unique.display())
    }

    fn inside(&self, host: &str) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.namespace(host)]);
        command
    }

    /// Runs a script on a host, and returns its output.
    pub fn sh(&self, host: &str, script: &str) -> String {
        succeed(self.inside(host).args(["sh", "-ec", script]))
    }

    /// Adds a host without any connection.
    pub fn add(&self, host: &str) {
        succeed(Command::new("ip").args(["netns", "add", &self.namespace(host)]));
        self.hosts.borrow_mut().push(host.into());
        let script = "ip link set lo up
            cd /proc/sys/net
            echo 1 | tee ipv4/ip_forward ipv6/conf/all/forwarding
            echo 0 > ipv6/conf/default/accept_dad";
        self.sh(host, script);
    }

    /// Lays a cable from `eth0` of a host to an interface of `other` that has the host's name.
    fn cable(&self, host: &str, other: &str, network: &str, number: u8) {
        let far = self.namespace(other);
        let script = format!(
            "ip link add eth0 up type veth peer name {host} netns {far}
             ip -n {far} link set dev {host} up
             ip address add {network}.{number}/24 dev eth0
             ip route add default via {network}.1"
        );
        self.sh(host, &script);
    }

    /// Adds the host `siteN`, with public addresses. Returns its name.
    pub fn server(&self, site: u8) -> String {
        let host = format!("site{site}");
        self.add(&host);
        self.cable(&host, "internet", &format!("11.0.{site}"), 2);
        let script = format!(
            "ip address add 11.0.{site}.1/24 dev {host}
             ip address add 2a00:0:{site}::1/64 dev {host}"
        );
        self.sh("internet", &script);
        let script = format!(
            "ip address add 2a00:0:{site}::2/64 dev eth0
             ip route add default via 2a00:0:{site}::1"
        );
        self.sh(&host, &script);
        host
    }

    /// Adds a router. Like those in homes, it drops what nobody has asked for.
    pub fn router(&self, site: u8, nat: &str) {
        let script = format!(
            "ip link add lan up type bridge
             ip address add 192.168.{site}.1/24 dev lan
             nft 'table ip router {{
               chain out {{ type nat hook postrouting priority 100; oif eth0 {nat}; }}
               chain closed {{ type filter hook input priority 0; iif eth0 drop; }}
             }}'"
        );
        self.sh(&self.server(site), &script);
    }

    /// Connects a host to the router of a site, in place of any other.
    pub fn plug(&self, host: &str, site: u8, number: u8) {
        self.sh(host, "ip link delete eth0 || true");
        let router = format!("site{site}");
        self.cable(host, &router, &format!("192.168.{site}"), number);
        self.sh(&router, &format!("ip link set dev {host} master lan"));
    }

    /// Adds a router with the host `homeN` behind it. Returns that name.
    pub fn home(&self, site: u8, nat: &str) -> String {
        let host = format!("home{site}");
        self.router(site, nat);
        self.add(&host);
        self.plug(&host, site, 2);
        host
    }

    /// The data folder of a host.
    pub fn folder(&self, host: &str) -> PathBuf {
        self.folder.path().join(host)
    }

    /// Makes a host use this binary, for its daemon and its commands.
    pub fn install(&self, host: &str, binary: PathBuf) {
        self.installed.borrow_mut().insert(host.into(), binary);
    }

    /// Starts the daemon of a host.
    pub fn start(&self, host: &str, args: &[&str]) -> Device {
        let home = self.folder(host);
        let mut command = self.inside(host);
        let installed = self.installed.borrow().get(host).cloned();
        let binary = installed.unwrap_or_else(|| BINARY.into());
        command
            .arg(&binary)
            .args(["daemon", "--dedicated"])
            .args(args);
        command
            .env("POCKETMESH_HOME", &home)
            .env("XDG_CACHE_HOME", self.folder.path());
        command.stderr(File::create(home.with_extension("log")).expect("a log"));
        let process = Testnet::started(command);
        Device {
            home,
            process,
            binary,
        }
    }

    /// Stops a daemon, and starts it again without arguments.
    pub fn restart(&self, mut device: Device) -> Device {
        device.signal("-TERM");
        device.process.0.wait().expect("it ends");
        let host = device.home.file_name().and_then(|name| name.to_str());
        self.start(host.expect("the folder is named after its host"), &[])
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        let mut logs = String::new();
        for host in self.hosts.take() {
            let log = fs::read_to_string(self.folder(&host).with_extension("log"));
            logs.extend(log.map(|log| format!("{host}:\n{log}")));
            let _ = Command::new("ip")
                .args(["netns", "delete", &self.namespace(&host)])
                .status();
        }
        if thread::panicking() || env::var_os("RUST_LOG").is_some() {
            print!("{logs}");
        } else {
            assert!(!logs.contains("panicked"), "{logs}");
        }
    }
}

impl Device {
    /// Runs a command that must succeed, and returns its output.
    pub fn ok(&self, args: &[&str]) -> String {
        succeed(
            Command::new(&self.binary)
                .env("POCKETMESH_HOME", &self.home)
                .args(args),
        )
    }

    /// Runs a command with `--json`.
    pub fn json(&self, args: &[&str]) -> Value {
        serde_json::from_str(&self.ok(&[&["--json"], args].concat())).expect("JSON")
    }

    /// The number at a JSON pointer in its status.
    pub fn count(&self, pointer: &str) -> u64 {
        let status = self.json(&["status"]);
        status
            .pointer(pointer)
            .and_then(Value::as_u64)
            .expect("a number")
    }

    /// Waits until it advertises an address that contains `part`, and returns that.
    pub fn address_with(&self, part: &str) -> String {
        let find = || {
            let status = self.json(&["status"]);
            let mut all = status["reach"]["advertised"]
                .as_array()?
                .iter()
                .filter_map(Value::as_str);
            all.find(|address| address.contains(part)).map(String::from)
        };
        poll(LIMIT, &format!("an address has {part}"), || {
            find().is_some()
        });
        find().expect("it was just there")
    }

    /// Its connection with another device, as `peers list` shows it.
    pub fn connection(&self, other: &Self) -> Option<Value> {
        let id = other.json(&["id"]);
        let peers = self.json(&["peers", "list"]);
        peers
            .as_array()?
            .iter()
            .find(|row| row["peer"] == id["peer"])
            .cloned()
    }

    /// Sends a signal to the daemon.
    pub fn signal(&self, name: &str) {
        succeed(Command::new("kill").args([name, &self.process.0.id().to_string()]));
    }
}

fn succeed(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().expect("it runs");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {said}");
    String::from_utf8_lossy(&output.stdout).into()
}
