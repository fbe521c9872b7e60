//! `open`: logs a browser in to the dashboard.

use pocketmesh_api::login::CREATE_LOGIN_LINK;
use pocketmesh_cli::{
    context::Context,
    outcome::{Exit, Outcome},
    output,
    system::browser,
};
use pocketmesh_home::layout::LOGIN_PAGE;
use pocketmesh_io::atomic_file::{self, Access};
use std::io;
use std::path::{self, Path, PathBuf};

/// Prints a login link, and opens the dashboard unless `no_browser` is set.
pub async fn run(context: &Context, no_browser: bool) -> Outcome {
    let client = context.client();
    let link = client.call(CREATE_LOGIN_LINK, ()).await?;
    if context.json {
        output::json(&link)?;
        return Ok(Exit::Complete);
    }
    // The browser of Android cannot read the files of Termux.
    let can_launch = !no_browser && !browser::is_in_termux();
    let launched = match browser::program().filter(|_| can_launch) {
        Some(browser) => {
            // The browser gets a link of its own, so that the printed one still works.
            let second = client.call(CREATE_LOGIN_LINK, ()).await?;
            write_redirect(&context.dir, &second.url)
                .is_ok_and(|page| browser::launch(browser, page))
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
