//! `site`: publishing folders, and reading sites through the own daemon.

mod doubts;
mod filter;
mod folder;
mod follow;
pub mod page;
mod publish;
mod state;

use crate::{
    api::{self, EdgeState, RestoreSite, Site},
    args::{self, name_in},
};
use follow::{POLL_LAST, is_settled};
use page::show;
use pocketmesh_cli::{
    context::Context,
    format::{progress, table::Table},
    outcome::{Error, Exit, Outcome},
    output,
    system::browser,
    ui::{
        activity::Activity,
        question,
        report::report,
        twelve_words::{self, Phrase},
    },
};
use pocketmesh_types::{site::SiteName, size::Size};
use serde_json::json;
use state::{has, serving};

const PHRASE: Phrase = Phrase {
    subject: "site",
    label: "Site recovery phrase, for `pocketmesh site recover`:",
};

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: args::Site) -> Outcome {
    let client = context.client();
    match command {
        args::Site::Publish(args) => publish::run(context, *args).await,
        args::Site::List => list(context).await,
        args::Site::Status { site } => {
            let name = named(context, &site).await?;
            let site = ask_edges(context, name, has_all_answers).await?;
            show(context, name, site).map(|_| Exit::Complete)
        }
        args::Site::Rollback { site } => {
            let name = named(context, &site).await?;
            client.call(api::ROLL_BACK_SITE, &name).await?;
            follow::change(context, name, is_settled).await
        }
        args::Site::Rm { site, yes } => {
            let name = named(context, &site).await?;
            question::confirm(
                "delete the site at its edges, and all its versions here?",
                yes,
            )?;
            client.call(api::REMOVE_SITE, &name).await?;
            follow::change(context, name, is_settled).await
        }
        args::Site::Open { site, no_browser } => {
            open_site(context, named(context, &site).await?, no_browser).await
        }
        args::Site::Close { site } => {
            let name = named(context, &site).await?;
            client.call(api::CLOSE_SITE, &name).await?;
            report(
                context,
                json!({ "name": name }),
                "your daemon no longer serves it to your browser",
            )
        }
        args::Site::Recover { label } => {
            // Nobody should type twelve words only to hear that no daemon runs.
            client.call(api::GET_SITES, ()).await?;
            let request = RestoreSite {
                label,
                words: twelve_words::read(PHRASE)?,
            };
            let activity = Activity::new(context, &[]);
            activity.show("fetching the site from its edges");
            let name = tokio::select! {
                name = activity.wait_for(client.call(api::RESTORE_SITE, &request)) => name?,
                never = show_restore(context, &activity) => never,
            };
            drop(activity);
            follow::change(context, name, is_settled).await
        }
        args::Site::Words => {
            let saved = twelve_words::saved(context)?;
            let saved = saved.ok_or_else(|| {
                Error::usage("there are no words yet: the first `site publish` makes them")
            })?;
            twelve_words::print(context, PHRASE, &saved).map(|()| Exit::Complete)
        }
    }
}

/// Has the daemon visit the edges of a site, and look for further ones, without its usual pauses.
async fn ask_edges(
    context: &Context,
    name: SiteName,
    is_done: fn(&Site) -> bool,
) -> Result<Option<Site>, Error> {
    context.client().call(api::CHECK_SITE, &name).await?;
    follow::until(context, name, is_done).await
}

/// Returns a site when an edge serves it, or when none will.
pub async fn await_edge(context: &Context, name: SiteName) -> Result<Option<Site>, Error> {
    let is_done = |site: &Site| match serving(site) {
        0 => !site.is_searching && is_settled(site),
        _ => have_edges_answered(site),
    };
    ask_edges(context, name, is_done).await
}

/// Lets the own sites that lack edges hire those that they find now.
pub async fn fill_places(context: &Context) -> Result<(), Error> {
    for site in context.client().call(api::GET_SITES, ()).await?.own {
        if !site.is_removed && site.edges.len() < site.wanted as usize {
            ask_edges(context, site.name, has_all_answers).await?;
        }
    }
    Ok(())
}

/// The visits to an edge that is fetching follow each other without a pause.
fn have_edges_answered(site: &Site) -> bool {
    !site.is_visiting || has(site, EdgeState::Fetching)
}

fn has_all_answers(site: &Site) -> bool {
    !site.is_searching && have_edges_answered(site)
}

async fn show_restore(context: &Context, activity: &Activity) -> ! {
    loop {
        tokio::time::sleep(POLL_LAST).await;
        // The restore itself reports a daemon that has failed.
        let sites = context.client().call(api::GET_SITES, ()).await;
        if let Some(transfer) = sites.ok().and_then(|sites| sites.restoring) {
            activity.show(format!("fetching the site: {}", progress::line(&transfer)));
        }
    }
}

async fn named(context: &Context, text: &str) -> Result<SiteName, Error> {
    let own = context.client().call(api::GET_SITES, ()).await?.own;
    let name = own
        .iter()
        .find(|site| site.label == text)
        .map(|site| site.name)
        .or_else(|| name_in(text));
    name.ok_or_else(|| {
        Error::usage(format!(
            "`{text:.80}` is neither a label nor the name of a site: `{} site list` shows yours",
            context.program
        ))
    })
}

async fn list(context: &Context) -> Outcome {
    let sites = context.client().call(api::GET_SITES, ()).await?;
    if context.json {
        return output::json(&sites).map(|()| Exit::Complete);
    }
    let mut table = Table::new(&["label", ">size", "serving", "name"]);
    for site in &sites.own {
        let edges = if site.is_removed {
            "removed".into()
        } else if site.files == 0 {
            "moved".into()
        } else {
            format!("{} of {}", serving(site), site.wanted)
        };
        table.row([
            site.label.clone(),
            Size(site.bytes).to_string(),
            edges,
            site.name.to_string(),
        ]);
    }
    if sites.own.is_empty() {
        context.note(format!(
            "you have no site: `{} site publish DIR --as LABEL` makes one",
            context.program
        ));
    } else {
        output::text(table.to_string())?;
    }
    for site in sites.opened {
        output::text(format!("opened  {}", site.url))?;
        for liar in site.liars {
            output::text(format!(
                "        {} has sent wrong bytes, and is not asked again",
                liar.short()
            ))?;
        }
    }
    Ok(Exit::Complete)
}

async fn open_site(context: &Context, name: SiteName, no_browser: bool) -> Outcome {
    let activity = Activity::new(context, &[]);
    activity.show("looking for the edges of the site");
    let opened = activity
        .wait_for(context.client().call(api::OPEN_SITE, &name))
        .await?;
    drop(activity);
    if context.json {
        return output::json(&opened).map(|()| Exit::Complete);
    }
    if let Some(browser) = browser::program().filter(|_| !no_browser) {
        browser::launch(browser, &opened.url);
    }
    context.note("your daemon verifies every byte at this link, which works on this device only:");
    output::text(opened.url).map(|()| Exit::Complete)
}
