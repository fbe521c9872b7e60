//! Offers the lookup in BitTorrent's hash table, and says what it means. specs/protocol/nat.md §7.

use crate::commands::daemon::Folder;
use pocketmesh_cli::{context::Context, outcome::Error, ui::question};

const OFFER: &str = "Members in different homes can find each other through BitTorrent's public \
    directory, where each leaves its addresses, encrypted. Strangers there see a device's internet \
    address and when it is on, but no names, files or jobs.";

/// What `join` says if the mesh uses it, and `mesh create` unless it has just asked.
pub const IN_USE: &str = "it leaves its addresses, encrypted, in BitTorrent's public directory, so \
    that members find it. `--no-lookup` refuses that.";

/// Whether the founder wants it. Without a flag, only a person is asked.
pub fn is_chosen(context: &Context, flag: Option<bool>) -> bool {
    match (flag, question::person(context)) {
        (Some(is_chosen), _) => is_chosen,
        (None, Some(terminal)) => {
            context.note(OFFER);
            question::ask(&terminal, "use this lookup?").unwrap_or(false)
        }
        (None, None) => false,
    }
}

pub fn set(folder: &mut Folder, is_on: bool) -> Result<(), Error> {
    if folder.home.config().lookup != is_on {
        folder
            .home
            .change_setting("lookup", is_on.then_some("true"))?;
    }
    Ok(())
}
