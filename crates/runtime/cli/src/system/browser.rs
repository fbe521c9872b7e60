//! Opens links in the browser of the person.

use std::{
    env,
    ffi::{OsStr, OsString},
    process::{Command, Stdio},
};

/// The program that opens links. `None` without a screen, where it would start a text browser.
pub fn program() -> Option<OsString> {
    if let Some(chosen) = variable("BROWSER") {
        Some(chosen)
    } else if cfg!(target_os = "macos") {
        Some("open".into())
    } else {
        let screens = ["DISPLAY", "WAYLAND_DISPLAY", "TERMUX_VERSION"];
        screens
            .into_iter()
            .find_map(variable)
            .map(|_| "xdg-open".into())
    }
}

pub fn is_in_termux() -> bool {
    variable("TERMUX_VERSION").is_some()
}

fn variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

/// Starts the browser without waiting for it: it may run until its last window is closed.
pub fn launch(browser: OsString, target: impl AsRef<OsStr>) -> bool {
    Command::new(browser)
        .arg(target)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .is_ok()
}
