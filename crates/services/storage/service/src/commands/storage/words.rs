//! The commands in which the twelve words appear: `init`, `recover` and `words`.

use super::{locker, status};
use crate::reasons;
use pocketmesh_api::{Connect, Finding, peer::CONNECT};
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    output, settings,
    ui::{
        activity::Activity,
        question::terminal,
        twelve_words::{self, Phrase},
    },
};
use pocketmesh_home::address;
use pocketmesh_storage::saved_words;
use pocketmesh_storage_api::storage::{INIT_STORAGE, InitStorage, RESTORE_STORAGE, RestoreStorage};
use pocketmesh_types::{PeerId, UnixTime, factors::Requirements};
use serde_json::json;
use std::{
    fs::File,
    io::{self, BufRead, BufReader, IsTerminal, Write},
};

const PHRASE: Phrase = Phrase {
    subject: "storage",
    label: "Storage recovery phrase, for `pocketmesh storage recover`:",
};

pub fn show(context: &Context) -> Outcome {
    let words = saved_words(&context.dir).map_err(Error::usage)?;
    twelve_words::print(context, PHRASE, &words.to_string()).map(|()| Exit::Complete)
}

pub async fn init(
    context: &Context,
    chosen: Vec<PeerId>,
    require: Option<Requirements>,
) -> Outcome {
    // It has to hold before the first keeper is hired.
    if require.is_some() && saved_words(&context.dir).is_err() {
        let _lock = context.lock_settings();
        settings::apply(context, "rent", &json!({ "require": require })).await?;
    }
    let words = context
        .client()
        .call(INIT_STORAGE, &InitStorage { chosen })
        .await?
        .words;
    context.note(
        "Write this phrase and its title on paper, and keep it away from this device.\n\
         A restore needs these words. Anyone with them can read and delete your files.\n",
    );
    twelve_words::print(context, PHRASE, &words)?;
    if twelve_words::saved(context).is_ok_and(|it| it.is_some_and(|it| it != words)) {
        context.note("\nYour sites have a different recovery phrase: keep both.");
    }
    if context.json || context.quiet {
        return Ok(Exit::Complete);
    }
    let is_attended = io::stdin().is_terminal() && io::stdout().is_terminal();
    if let Some(terminal) = terminal().filter(|_| is_attended) {
        quiz(&terminal, &words).map_err(|_| {
            Error::failed(format!(
                "the storage is made, but your note is not checked: compare it with \
                 `{} storage words`",
                context.program
            ))
        })?;
    }
    locker::refresh(context).await?;
    context.note(format!(
        "\n{}",
        status::summary(&locker::own(context).await?).trim_end()
    ));
    Ok(Exit::Complete)
}

/// Asks for one word of each third, until it is right.
fn quiz(mut terminal: &File, words: &str) -> io::Result<()> {
    let mut answers = BufReader::new(terminal).lines();
    writeln!(terminal)?;
    for (number, word) in (1..).zip(words.split(' ')).skip(words.len() % 4).step_by(4) {
        loop {
            write!(terminal, "word {number}, from your paper: ")?;
            let answer = answers.next().ok_or(io::ErrorKind::UnexpectedEof)??;
            if answer.trim().eq_ignore_ascii_case(word) {
                break;
            }
            writeln!(terminal, "that is another word: correct your paper")?;
        }
    }
    Ok(())
}

pub async fn restore(
    context: &Context,
    from: Option<String>,
    at: Option<UnixTime>,
    read_only: bool,
) -> Outcome {
    let client = context.client();
    // Nobody should type twelve words only to hear that no daemon runs.
    match from {
        Some(from) => {
            address::check(&from)?;
            client.call(CONNECT, &Connect::to(&from)).await?;
        }
        None => drop(client.call(pocketmesh_api::peer::LIST_PEERS, ()).await?),
    }
    let request = RestoreStorage {
        words: twelve_words::read(PHRASE)?,
        at,
        read_only,
    };
    let activity = Activity::new(context, &[]);
    activity.show("looking for the keepers, and fetching the index");
    activity
        .wait_for(client.call(RESTORE_STORAGE, &request))
        .await?;
    drop(activity);
    let exit = status::show(context).await;
    let findings = locker::own(context).await?.findings;
    // Also with `--quiet`, and for a script that discards the status.
    for warning in findings.iter().filter_map(|it| warning_of(it, at)) {
        output::note(format!("warning: {warning}"));
    }
    let program = &context.program;
    let next = if super::snapshots::all(context)
        .await
        .is_ok_and(|it| !it.is_empty())
    {
        format!(
            "`{program} storage snapshots` lists your backups, and `{program} storage get PATH DIR \
             --snapshot latest` gives a folder as it was."
        )
    } else {
        format!("`{program} storage get / DIR` fetches all.")
    };
    context.note(format!(
        "\nKeepers could show an old state, so check the date above. {next}"
    ));
    exit
}

/// What a finding means for a restore of the state `at` that time, or of the latest.
fn warning_of(finding: &Finding, at: Option<UnixTime>) -> Option<&'static str> {
    if finding.is(reasons::RESTORE_NO_QUORUM) {
        Some("no quorum of keepers has answered, so newer files may be missing")
    } else if finding.is(reasons::HISTORIES_UNMERGED) && at.is_some() {
        // Both are signed with the same words, so only the owner can tell them apart.
        Some(
            "the keepers show two histories for that time, and you see the files of both. If a \
             thief has the words, one may be theirs: compare with `storage ls --versions`",
        )
    } else {
        None
    }
}
