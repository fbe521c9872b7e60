//! `study join` and `leave`. They write the consent themselves: the daemon has no request for that.

use crate::{
    api::{DataSet, FETCH_TERMS, FetchTerms, GET_STUDIES},
    commands::{
        data,
        steps::{enforce, epsilon, unwritable, work},
        study::status::missing,
    },
    sandbox::PrivateSandbox,
};
use futures::TryStreamExt;
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity::{self, count},
        spending,
        terminal::one_line,
    },
    outcome::Error,
    output,
    ui::{activity::Activity, question::confirm},
};
use pocketmesh_study::{
    Invitation, accountant,
    answer::{self, WorkError},
    folder::{Consent, Joined, StudyFolder},
    table::{Mapping, Table},
    terms::{Aggregate, Terms, Work},
};
use pocketmesh_types::study::Rho;
use std::path::Path;

pub async fn join(
    context: &Context,
    code: String,
    name: Option<String>,
    mapping: Mapping,
    yes: bool,
) -> Result<(), Error> {
    let invitation = Invitation::try_from(code.clone()).map_err(Error::usage)?;
    let study = invitation.study;
    let all = context.client().call(GET_STUDIES, ()).await?;
    if let Some(joined) = all.joined.iter().find(|joined| joined.id == study) {
        return Err(Error::usage(format!(
            "you have joined {} with `{}`: see `pocketmesh study status`",
            joined.name, joined.data
        )));
    }
    let data = choose(&all.data, name.as_deref())?;
    let text = fetch(context, code).await?;
    let terms = Terms::parse(&text)
        .map_err(|why| Error::failed(one_line(&format!("the study is refused: {why}"))))?;
    if terms.researcher != invitation.researcher {
        return Err(Error::failed(
            "these are another researcher's terms: ask that one for a code",
        ));
    }
    let answered = data
        .log
        .iter()
        .find(|used| used.study == study)
        .map_or(0, |used| used.answers);
    let budget = budget(&terms, data, answered)?;
    let sandbox = PrivateSandbox::of(&context.home()?);
    let table = work(context, "checking your data", || {
        check(&terms, data, &mapping, &sandbox)
    })?;
    let notes = data::caveats(data).chain(misfits(&table));
    let notes = String::from_iter(notes.map(|note| format!("note       {note}\n")));
    output::note(format!(
        "{}{}budget     {budget}\n{notes}",
        offer(&terms, data, &table),
        protection(&terms, data)
    ));
    confirm(
        "take part? You can leave at any time, but nothing comes back",
        yes,
    )?;

    save_consent(context, invitation, &terms, &text, data, mapping)?;
    enforce(context).await?;
    if context.json {
        return output::json(
            &serde_json::json!({ "id": study, "name": terms.name, "data": data.name }),
        );
    }
    output::text(format!(
        "your daemon answers for you; `pocketmesh study leave {}` ends that",
        terms.name
    ))
}

fn save_consent(
    context: &Context,
    invitation: Invitation,
    terms: &Terms,
    text: &str,
    data: &DataSet,
    mapping: Mapping,
) -> Result<(), Error> {
    let folder = StudyFolder::of(&context.dir);
    let _lock = context.lock_settings();
    let mut register = folder.register().map_err(Error::failed)?;
    register.studies.insert(
        invitation.study,
        Joined {
            name: terms.name.clone(),
            numbers: terms.mechanism().sum_len(),
        },
    );
    let (_, entry) = register
        .named()
        .find(|(name, entry)| *name == data.name && entry.path == Path::new(&data.path))
        .ok_or_else(|| data::missing(&data.name))?;
    folder
        .save(&register)
        .and_then(|()| {
            folder.join(
                &Consent {
                    invitation,
                    data: entry.id,
                    mapping,
                },
                text,
            )
        })
        .map_err(unwritable)
}

fn choose<'a>(all: &'a [DataSet], name: Option<&str>) -> Result<&'a DataSet, Error> {
    Ok(match (name, all) {
        (_, []) => {
            return Err(Error::usage(
                "add your data first, with `pocketmesh data add NAME FILE`",
            ));
        }
        (Some(name), all) => all
            .iter()
            .find(|data| data.name == name)
            .ok_or_else(|| data::missing(name))?,
        (None, [only]) => only,
        (None, _) => {
            return Err(Error::usage(
                "say which data with --data NAME: see `pocketmesh data list`",
            ));
        }
    })
}

async fn fetch(context: &Context, invitation: String) -> Result<String, Error> {
    let activity = Activity::new(context, &[]);
    activity.show("asking the researcher for the terms");
    let chunks = activity
        .wait_for(
            context
                .client()
                .call(FETCH_TERMS, &FetchTerms { invitation }),
        )
        .await?;
    String::from_utf8(
        chunks
            .map_ok(|chunk| chunk.to_vec())
            .try_concat()
            .await
            .map_err(Error::failed)?,
    )
    .map_err(Error::failed)
}

/// No program of the researcher runs before the consent.
fn check(
    terms: &Terms,
    data: &DataSet,
    mapping: &Mapping,
    sandbox: &PrivateSandbox,
) -> Result<Table, WorkError> {
    sandbox.check(&terms.work)?;
    let table = Table::read_mapped(
        Path::new(&data.path),
        &terms.columns,
        data.person.as_deref(),
        mapping,
    )?;
    answer::check_units(terms, &table, &table.units)?;
    answer::check_speed(terms, &table, sandbox)?;
    Ok(table)
}

pub fn misfits(table: &Table) -> impl Iterator<Item = String> {
    let line = |(name, (cells, first)): (_, &(u64, String))| {
        one_line(&format!(
            "`{name}` has {} such as `{first:.40}` out of range, taken as the bound or as empty",
            count(*cells, "cell")
        ))
    };
    let more = table.misfits.len().saturating_sub(5) as u64;
    table
        .misfits
        .iter()
        .take(5)
        .map(line)
        .chain((more > 0).then(|| format!("the same in {}", count(more, "more column"))))
        .chain(
            (!table.misfits.is_empty())
                .then(|| "--missing and --label translate codes of your own".into()),
        )
}

fn budget(terms: &Terms, data: &DataSet, answered: u32) -> Result<String, Error> {
    let Some(most) = data.budget else {
        return Ok("unlimited".into());
    };
    let spent = data.spent_rho.unwrap_or(Rho::UNLIMITED);
    let cost = terms.mechanism().cost;
    let wanted = terms.rounds.saturating_sub(answered).max(1).into();
    let rounds = terms
        .rounds_within(accountant::rho(data.budget), spent)
        .min(wanted);
    if rounds == 0 {
        let asked = terms.epsilon.map_or("has NO NOISE".into(), |_| {
            format!("costs {}", epsilon(terms.epsilon))
        });
        return Err(Error::usage(format!(
            "the study {asked}, and `{}` has spent {} of a budget of {most}: \
             only if the people in it would agree, add it again with another --epsilon{}",
            data.name,
            data::spent(data),
            String::from_iter(data::caveats(data).map(|caveat| format!("; {caveat}"))),
        )));
    }
    let after = epsilon(accountant::epsilon(spent.plus(Rho(rounds * cost.0))));
    let end =
        (rounds < wanted).then(|| format!("; your part ends after {}", count(rounds, "round")));
    Ok(format!(
        "of {most}, {} is spent now, and {after} after this study{}",
        data::spent(data),
        end.unwrap_or_default()
    ))
}

/// All of them, because one more is what a holder may mind. A numbered series is one entry.
fn columns(terms: &Terms) -> String {
    let parts = |name: &str| {
        let stem = name.trim_end_matches(|last: char| last.is_ascii_digit());
        Some((stem.to_owned(), name[stem.len()..].parse::<u16>().ok()?))
    };
    let series = terms.columns.chunk_by(|a, b| {
        parts(&a.name)
            .zip(parts(&b.name))
            .is_some_and(|(a, b)| a.0 == b.0 && a.1.checked_add(1) == Some(b.1))
    });
    let names = series.map(|all| match all {
        [first, .., last] => format!("{} to {}", first.name, last.name),
        _ => all[0].name.clone(),
    });
    Vec::from_iter(names).join(", ")
}

fn offer(terms: &Terms, data: &DataSet, table: &Table) -> String {
    let mut work = match &terms.work {
        Work::Statistics(all) => {
            Vec::from_iter(all.iter().map(|statistic| statistic.title(&terms.columns))).join("; ")
        }
        Work::Model(model) => format!("a model that predicts {}", terms.columns[model.target].name),
        Work::Program(_) => "whatever the researcher's program does, in the sandbox".into(),
    };
    if terms.is_extended() {
        work += "; counts of empty and clamped cells";
    }
    let lines = [
        (
            "study",
            format!("{}, until {} UTC", terms.name, quantity::utc(terms.ends)),
        ),
        ("of", terms.researcher.to_string()),
        (
            "who says",
            if terms.about.is_empty() {
                "nothing about it".into()
            } else {
                format!("{:?}", terms.about)
            },
        ),
        (
            "reads",
            format!(
                "{} of {}: {}",
                count(table.rows() as u64, "row"),
                data.name,
                columns(terms)
            ),
        ),
        ("computes", work),
        (
            "takes",
            format!(
                "one core, for {} of up to {}",
                count(terms.rounds.into(), "round"),
                quantity::about(terms.round_time())
            ),
        ),
        (
            "pays",
            match spending::are_gifts() {
                true => "nothing: the members give to each other".into(),
                false => format!(
                    "{} nano-credits a round; credit is not money",
                    quantity::grouped(terms.price)
                ),
            },
        ),
        (
            "can leave",
            format!(
                "{} a round: sums over all your rows, and whether these took too long",
                count(terms.mechanism().sum_len() as u64, "number")
            ),
        ),
    ];
    lines
        .iter()
        .map(|(label, text)| format!("{label:<11}{}\n", one_line(text)))
        .collect()
}

fn protection(terms: &Terms, data: &DataSet) -> String {
    let unit = if data.person.is_some() {
        "person"
    } else {
        "row"
    };
    let noise = match terms.epsilon {
        Some(bound) if bound > 10.0 => format!(
            "{}, which is TOO LITTLE to promise any {unit} anything",
            epsilon(terms.epsilon)
        ),
        Some(bound) => format!(
            "{}: no {unit} makes any answer more than {:.1} times as likely;\n{:11}\
             what holds for many of them is not hidden",
            epsilon(terms.epsilon),
            (bound.exp() * 10.0).ceil() / 10.0,
            ""
        ),
        None => "NONE: the researcher may be able to work out single rows".into(),
    };
    let seen = match terms.aggregate {
        Aggregate::Masked => format!(
            "the total of at least {} holders, whom the researcher chooses",
            terms.min_holders
        ),
        Aggregate::Robust | Aggregate::Plain => "your sums by themselves".into(),
    };
    format!("noise      {noise}\nis seen    {seen}\n")
}

/// Leaves all studies of this name.
pub async fn leave(context: &Context, name: &str) -> Result<(), Error> {
    let folder = StudyFolder::of(&context.dir);
    let known = folder.register().unwrap_or_default().studies;
    let mut left = Vec::from_iter(folder.consents().into_keys());
    left.retain(|id| {
        [id.short(), id.to_string()]
            .iter()
            .chain(known.get(id).map(|joined| &joined.name))
            .any(|called| called == name)
    });
    if left.is_empty() {
        return Err(missing(name));
    }
    left.iter()
        .try_for_each(|&study| folder.leave(study))
        .map_err(unwritable)?;
    enforce(context).await?;
    if context.json {
        return output::json(&serde_json::json!({ "left": left }));
    }
    output::text(format!(
        "nothing more leaves for {name}; `pocketmesh data log` shows what has"
    ))
}
