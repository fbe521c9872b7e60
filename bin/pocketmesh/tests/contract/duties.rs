//! The five duties, checked in the same way for each service.

use crate::{
    pair::{Checked, Device, Pair, TIMEOUT, eventually, require},
    program::{guest, list, text_of},
    scenes::{self, Scene, Switch, until_served},
};
use pocketmesh_home::layout::{self, Pattern};
use pocketmesh_node::folder;
use serde_json::Value;
use std::{fs, path::PathBuf};
use walkdir::WalkDir;

/// A backup, and what the command has said about it.
pub struct Backup<'a> {
    device: &'a Device,
    said: Value,
}

impl<'a> Backup<'a> {
    pub fn make(device: &'a Device, name: &str) -> Checked<Self> {
        Ok(Self {
            device,
            said: device.json(&format!("data-dir backup {name}"))?,
        })
    }

    /// Takes the printed steps.
    fn restore(&self) -> Checked {
        let steps = Vec::from_iter(list(&self.said["restore"]).iter().map(text_of));
        let ended = self.device.shell(&steps.join(" && "));
        require(ended.code == 0, format!("{ended:?}"))
    }
}

/// A service in use.
pub struct Duties<'a> {
    pub service: pocketmesh_home::services::ServiceData,
    pub pair: &'a Pair,
    pub scene: &'a dyn Scene,
}

impl Duties<'_> {
    /// Describes each broken duty. `unused` is the provider's backup from before the service began.
    pub fn broken(&self, unused: &Backup) -> Vec<String> {
        let mut broken = Vec::new();
        let mut note = |duty: &str, checked: Checked| {
            broken.extend(checked.err().map(|why| format!("duty {duty}: {why}")));
        };
        note("1, declared paths", self.paths_are_declared());
        note("2, own space", self.own_space_leaves_jobs_running());
        for &switch in self.scene.switches() {
            note(&format!("3, {switch:?}"), self.obeys(switch));
        }
        note("3, AllowList", self.obeys_allow_list());
        note("5, outage", self.outage_is_named());
        note("5, damage is named", self.damage_is_named());
        note("5, damage widens nothing", self.damage_widens_nothing());
        // These come last, because a broken restore leaves nothing to check.
        note("4, backup", self.backup_names_omissions());
        note("4, restore", self.works_after_restores(unused));
        note("1, declared paths at the end", self.paths_are_declared());
        broken
    }

    fn paths_are_declared(&self) -> Checked {
        for home in self.pair.devices().map(|device| device.place.home()) {
            for file in WalkDir::new(&home).into_iter().flatten() {
                let name = file.path().strip_prefix(&home).expect("inside");
                let is_temporary = file.file_name().to_string_lossy().starts_with('.');
                let is_declared =
                    folder::entry_of(name).is_some() || folder::has_entries_inside(name);
                require(
                    is_declared || is_temporary,
                    format!("no entry has {}", name.display()),
                )?;
            }
        }
        Ok(())
    }

    fn own_space_leaves_jobs_running(&self) -> Checked {
        let provider = &self.pair.provider;
        let disk_is_full = |wanted: bool| {
            eventually(|| {
                let status = provider.json("status")?;
                let full = &status["disk_full"];
                require(full.is_string() == wanted, format!("disk_full is {full}"))
            })
        };
        self.scene.fill(self.pair)?;
        // The same bytes elsewhere do stop work. Once they are gone, the folder was measured again.
        provider.place.file("home/ballast", scenes::ballast());
        provider.ok("config set storage.quota 4MiB")?;
        let stopped = disk_is_full(true);
        fs::remove_file(provider.place.path("home/ballast")).expect("removed");
        let job = format!(
            "run '{}' --fleet-only --range 0..1 -- 0 10",
            guest("textgen")
        );
        let ran = stopped
            .and_then(|()| disk_is_full(false))
            .and_then(|()| provider.ok(&job));
        provider.ok("config unset storage.quota")?;
        ran.map(drop)
    }

    /// Both daemons run, and the service works.
    fn begin(&self) -> Checked {
        self.pair.restart()?;
        until_served(self.pair, self.scene)
    }

    fn obeys(&self, switch: Switch) -> Checked {
        self.begin()?;
        switch.turn_off(self.pair)?;
        let stopped =
            eventually(|| require(self.scene.has_stopped(self.pair, switch), "it goes on"));
        switch.turn_on(self.pair)?;
        stopped
    }

    fn obeys_allow_list(&self) -> Checked {
        self.scene.set_friend(self.pair, false)?;
        let obeyed = if self.scene.serves_unlisted_client() {
            Switch::AllowList.turn_off(self.pair).map(drop)
        } else {
            self.obeys(Switch::AllowList)
        };
        // The list is in force now, and has the client only if the service needs that.
        let served = self.begin();
        self.pair.provider.ok("config unset allow.requesters")?;
        self.scene.set_friend(self.pair, true)?;
        obeyed.and(served)
    }

    fn outage_is_named(&self) -> Checked {
        let Some(outage) = self.scene.outage() else {
            return Ok(());
        };
        self.begin()?;
        let Pair { provider, client } = self.pair;
        client.ok("doctor")?;
        provider.stop();
        eventually(|| {
            client.run(TIMEOUT, outage.noticed_by);
            let ended = client.run(TIMEOUT, "doctor");
            let conclusion = ended.stdout.lines().last().unwrap_or_default();
            require(
                ended.code == 1 && conclusion.contains(outage.subject),
                conclusion,
            )
        })
    }

    fn damage_is_named(&self) -> Checked {
        self.begin()?;
        self.pair.stop();
        let mut count = 0;
        for device in self.pair.devices() {
            device.ok("upgrade check")?;
            let paths = self.state_files(device);
            count += paths.len();
            let _damage = Emptied::new(&paths);
            for command in ["--json doctor", "upgrade check"]
                .iter()
                .filter(|_| !paths.is_empty())
            {
                let ended = device.run(TIMEOUT, command);
                for path in paths.iter().map(|path| path.to_string_lossy()) {
                    require(
                        ended.stdout.contains(&*path),
                        format!("`{command}` does not name {path}"),
                    )?;
                }
            }
        }
        require(count > 0, "the scene has no state file")
    }

    fn damage_widens_nothing(&self) -> Checked {
        let provider = &self.pair.provider;
        let is_off_without = |paths: &[PathBuf]| {
            self.pair.stop();
            let _damage = Emptied::new(paths);
            self.pair.restart()?;
            let has_stopped = self.scene.has_stopped(self.pair, Switch::Pause);
            self.pair.stop();
            require(has_stopped, format!("it serves without {paths:?}"))
        };
        if self.scene.has_limits_on_disk() {
            is_off_without(&self.state_files(provider))?;
        }
        if self.scene.switches().contains(&Switch::Pause) {
            // The file may have said `never`.
            is_off_without(&[layout::DEVICE.path(&provider.place.home())])?;
        }
        Ok(())
    }

    fn backup_names_omissions(&self) -> Checked {
        for device in self.pair.devices() {
            let said = Backup::make(device, "named")?.said["left_out"].to_string();
            let entries = self.service.entries.iter();
            for entry in entries.filter(|entry| entry.backup != layout::Backup::Needless) {
                let has_files = |name| !files_in(&entry.find(&device.place.path(name))).is_empty();
                let is_left_out = has_files("home") && !has_files("named");
                require(
                    is_left_out == said.contains(&format!("\"{}\"", entry.name)),
                    format!("{}: left_out is {said}", entry.name),
                )?;
            }
        }
        Ok(())
    }

    fn works_after_restores(&self, unused: &Backup) -> Checked {
        self.pair.restart()?;
        let provider = Backup::make(&self.pair.provider, "used")?;
        let client = Backup::make(&self.pair.client, "used")?;
        until_served(self.pair, self.scene)?;
        for backup in [&provider, &client, unused] {
            let before = self.scene.holdings(self.pair)?;
            backup.restore()?;
            self.pair.restart()?;
            eventually(|| {
                let after = self.scene.holdings(self.pair)?;
                require(after == before, format!("{before} has become {after}"))
            })?;
            until_served(self.pair, self.scene)?;
            backup.device.ok("ledger audit")?;
        }
        Ok(())
    }

    fn state_files(&self, device: &Device) -> Vec<PathBuf> {
        let checks = self.service.entries.iter().flat_map(|entry| entry.checks);
        checks
            .flat_map(|check| Pattern(check.files).find(&device.place.home()))
            .collect()
    }
}

fn files_in(paths: &[PathBuf]) -> Vec<PathBuf> {
    let all = paths.iter().flat_map(WalkDir::new).flatten();
    all.filter(|file| file.file_type().is_file())
        .map(|file| file.into_path())
        .collect()
}

/// Files that are empty until this is dropped. They keep their inodes, which consents depend on.
struct Emptied(Vec<(PathBuf, Vec<u8>)>);

impl Emptied {
    fn new(paths: &[PathBuf]) -> Self {
        let mut saved = Vec::new();
        for path in files_in(paths) {
            let bytes = fs::read(&path).expect("read");
            fs::write(&path, "").expect("emptied");
            saved.push((path, bytes));
        }
        Self(saved)
    }
}

impl Drop for Emptied {
    fn drop(&mut self) {
        for (path, bytes) in &self.0 {
            fs::write(path, bytes).expect("written");
        }
    }
}
