//! `open`: logs a browser in to the dashboard.

use crate::context::Context;
use crate::outcome::{Exit, Outcome};
use crate::output;
use pocketmesh_api::login::CREATE_LOGIN_LINK;
use std::env;
use std::ffi::OsString;
use std::process::{Command, Stdio};

/// Prints a login link, and opens the dashboard unless `no_browser` is set.
pub async fn run(context: &Context, no_browser: bool) -> Outcome {
    let client = context.client();
    let link = client.call(CREATE_LOGIN_LINK, ()).await?;
    if context.json {
        output::json(&link)?;
        return Ok(Exit::Complete);
    }
    let launched = match browser() {
        // The browser gets a link of its own, so that the printed one still works.
        Some(browser) if !no_browser => {
            launch(browser, &client.call(CREATE_LOGIN_LINK, ()).await?.url)
        }
        _ => false,
    };
    let advice = if launched {
        "if no browser opens, use this link"
    } else {
        "open this link in a browser on this device"
    };
    let minutes = link.valid_ms / 60_000;
    context.note(format!(
        "{advice}; it works once, within {minutes} minutes:"
    ));
    output::text(link.url)?;
    Ok(Exit::Complete)
}

/// The program that opens links. `None` without a screen, where it would start a text browser.
pub fn browser() -> Option<OsString> {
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

fn variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

/// Starts the browser without waiting for it: it may run until its last window is closed.
pub fn launch(browser: OsString, url: &str) -> bool {
    Command::new(browser)
        .arg(url)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .is_ok()
}
