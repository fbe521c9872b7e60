//! `open`: logs a browser in to the dashboard.

use pocketmesh_api::login::CREATE_LOGIN_LINK;
use pocketmesh_cli::{
    context::Context,
    outcome::{Exit, Outcome},
    output,
};
use pocketmesh_home::layout::LOGIN_PAGE;
use pocketmesh_io::atomic_file::{self, Access};
use std::ffi::{OsStr, OsString};
use std::path::{self, Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, io};

/// Prints a login link, and opens the dashboard unless `no_browser` is set.
pub async fn run(context: &Context, no_browser: bool) -> Outcome {
    let client = context.client();
    let link = client.call(CREATE_LOGIN_LINK, ()).await?;
    if context.json {
        output::json(&link)?;
        return Ok(Exit::Complete);
    }
    // The browser of Android cannot read the files of Termux.
    let can_launch = !no_browser && variable("TERMUX_VERSION").is_none();
    let launched = match browser().filter(|_| can_launch) {
        Some(browser) => {
            // The browser gets a link of its own, so that the printed one still works.
            let second = client.call(CREATE_LOGIN_LINK, ()).await?;
            write_redirect(&context.dir, &second.url).is_ok_and(|page| launch(browser, page))
        }
        None => false,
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

/// Writes a page that leads to `url`, and returns its path. Other users can read a browser's
/// command line, but not this file.
fn write_redirect(data_folder: &Path, url: &str) -> io::Result<PathBuf> {
    let page = path::absolute(LOGIN_PAGE.path(data_folder))?;
    let text = format!(
        "<!doctype html>\n<title>pocketmesh</title>\n\
         <meta http-equiv=\"refresh\" content=\"0; url={url}\">\n"
    );
    atomic_file::replace(&page, text.as_bytes(), Access::Owner)?;
    Ok(page)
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
pub fn launch(browser: OsString, target: impl AsRef<OsStr>) -> bool {
    Command::new(browser)
        .arg(target)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .is_ok()
}
