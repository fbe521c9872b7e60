//! `data`: what studies may ask about, and its privacy budget.

use crate::{
    api::{DataSet, GET_STUDIES},
    args::{AddData, Data},
    commands::steps::{enforce, epsilon, unwritable, work},
};
use pocketmesh_cli::{
    context::Context,
    format::{
        quantity::{self, count},
        table::{self, Table},
        terminal::one_line,
    },
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_study::{
    folder::{Addition, Entry, StudyFolder},
    table::{Survey, Table as Rows},
};
use pocketmesh_types::{DataId, site::is_label};

pub async fn dispatch(context: &Context, command: Data) -> Outcome {
    context.home()?;
    let folder = StudyFolder::of(&context.dir);
    match command {
        Data::Add(args) => add(context, &folder, args).await?,
        Data::Rm { name } => remove(context, &folder, &name).await?,
        Data::List => show(context, None, list).await?,
        Data::Log { name } => show(context, name, log).await?,
    }
    Ok(Exit::Complete)
}

pub fn missing(name: &str) -> Error {
    Error::usage(format!(
        "no data is called `{}`: see `pocketmesh data list`",
        one_line(name)
    ))
}

async fn add(context: &Context, folder: &StudyFolder, args: AddData) -> Result<(), Error> {
    let AddData {
        name,
        path,
        person,
        epsilon: budget,
        other_people,
    } = args;
    if !is_label(&name) {
        return Err(Error::usage(
            "write a name of a-z, 0-9, - and _ first, as in `data add visits visits.csv`",
        ));
    }
    let path = path
        .canonicalize()
        .map_err(|error| Error::unreadable("the data", &path, &error))?;
    let survey = work(context, "reading the data", || Survey::of(&path))?;
    let lock = context.lock_settings();
    let mut register = folder.register().map_err(Error::failed)?;
    let addition = Addition {
        name: name.clone(),
        path,
        fingerprint: survey.fingerprint,
        person,
        budget,
    };
    let (mut entry, was_known) = register.add(addition).map_err(Error::usage)?;
    let units = work(context, "reading the data", || {
        Rows::read(&entry.path, &[], entry.person.as_deref())
    })?
    .units
    .len();
    if was_known {
        context.note("this data was added before: what it has spent stays spent");
    }
    let others = overlaps(context, folder, &entry, other_people)?;
    if !was_known && budget.is_none() {
        entry.epsilon = register.inherit_budget(&others);
    }
    let others = Vec::from_iter(others.into_iter().map(|id| register.title(id)));
    if !others.is_empty() {
        context.note(sharing(&name, &others));
    }
    folder.save(&register).map_err(unwritable)?;
    drop(lock);
    enforce(context).await?;
    if context.json {
        return output::json(&serde_json::json!({
            "name": name,
            "rows": survey.rows,
            "units": units,
            "columns": survey.columns,
            "person": entry.person,
            "budget": entry.epsilon,
            "overlaps": others,
        }));
    }
    let protected = match entry.person {
        Some(_) => format!("each of {}", count(units as u64, "person")),
        None => "each row; if a person has several, add it again with --person COLUMN".into(),
    };
    output::text(format!(
        "data       {name}: {}\ncolumns    {}\nprotected  {protected}\n\
         budget     {}, for all studies together\n",
        count(survey.rows as u64, "row"),
        some_of(&survey.columns),
        epsilon(entry.epsilon),
    ))?;
    context.note("sums leave only for studies that you agree to: `pocketmesh study join CODE`");
    Ok(())
}

/// Records who is in the data. Returns the other data sets that have some of them.
fn overlaps(
    context: &Context,
    folder: &StudyFolder,
    entry: &Entry,
    has_other_people: bool,
) -> Result<Vec<DataId>, Error> {
    let people = folder.people();
    work(context, "comparing it with your other data", || {
        people.record(&entry.data())
    })?;
    if has_other_people {
        people.dismiss(entry.id).map_err(unwritable)?;
    }
    Ok(people.overlaps().map_err(Error::failed)?.of(entry.id))
}

fn sharing(name: &str, others: &[String]) -> String {
    format!(
        "{name} has persons or rows of {}, and shares what is spent; \
         if they match only by chance, add it again with --other-people",
        some_of(others)
    )
}

pub fn spent(data: &DataSet) -> String {
    let bound = if data.spending_unknown {
        "at least "
    } else {
        ""
    };
    format!("{bound}{}", epsilon(data.spent))
}

/// What the owner has to know to read [`spent`].
pub fn caveats(data: &DataSet) -> impl Iterator<Item = String> {
    let unknown = data.spending_unknown.then(|| {
        format!(
            "what {} has spent is unknown, because the journal was lost or restored from a backup: \
             lower its --epsilon for any study that `pocketmesh data log` lacks",
            data.name
        )
    });
    let shared = (!data.overlaps.is_empty()).then(|| sharing(&data.name, &data.overlaps));
    unknown.into_iter().chain(shared)
}

fn some_of(names: &[String]) -> String {
    const SHOWN: usize = 12;
    let first = one_line(&names[..names.len().min(SHOWN)].join(", "));
    if names.len() > SHOWN {
        format!("{first} and {} more", names.len() - SHOWN)
    } else {
        first
    }
}

async fn remove(context: &Context, folder: &StudyFolder, name: &str) -> Result<(), Error> {
    let lock = context.lock_settings();
    let mut register = folder.register().map_err(Error::failed)?;
    let id = register
        .named()
        .find_map(|(called, entry)| (called == name).then_some(entry.id))
        .ok_or_else(|| missing(name))?;
    register.remove(id);
    // The consents go first, which works even on a full disk.
    let saved = folder
        .leave_all(|data| data == id)
        .and_then(|left| folder.save(&register).map(|()| left));
    drop(lock);
    enforce(context).await?;
    let left = saved.map_err(unwritable)?;
    if context.json {
        return output::json(&serde_json::json!({ "removed": name, "left": left }));
    }
    output::text(format!(
        "{name} is removed, and in no study; its files are untouched"
    ))
}

async fn show(
    context: &Context,
    name: Option<String>,
    page: fn(&[DataSet]) -> String,
) -> Result<(), Error> {
    let mut all = context.client().call(GET_STUDIES, ()).await?.data;
    all.retain(|data| name.iter().all(|name| *name == data.name));
    match name {
        Some(name) if all.is_empty() => Err(missing(&name)),
        _ if context.json => output::json(&all),
        _ if all.is_empty() => {
            output::text("there is no data: add some with `pocketmesh data add NAME FILE`")
        }
        _ => {
            let caveats = all.iter().flat_map(caveats).map(|line| line + "\n");
            output::text(page(&all) + &String::from_iter(caveats))
        }
    }
}

fn list(all: &[DataSet]) -> String {
    let mut table = Table::new(&["data", "protects each", "spent", "budget", "path"]);
    for data in all {
        table.row([
            data.name.clone(),
            one_line(data.person.as_deref().unwrap_or("row")),
            spent(data),
            epsilon(data.budget),
            one_line(&data.path),
        ]);
    }
    table.to_string()
}

fn log(all: &[DataSet]) -> String {
    let page = |data: &DataSet| {
        let mut table = Table::new(&["last (UTC)", "study", "to", "what left", "cost"]);
        for used in &data.log {
            let what = format!(
                "up to {} of {}",
                count(used.answers.into(), "sum"),
                count(used.numbers as u64, "number")
            );
            table.row([
                quantity::utc(used.last),
                used.name.clone(),
                table::peer(&used.researcher),
                what,
                used.epsilon
                    .map_or("no noise".into(), |_| epsilon(used.epsilon)),
            ]);
        }
        let table = match data.log[..] {
            [] if data.spending_unknown => "no answer is on record\n".into(),
            [] => "nothing has left\n".into(),
            _ => table.to_string(),
        };
        format!(
            "{}: spent {}, budget {}\n{table}",
            data.name,
            spent(data),
            epsilon(data.budget)
        )
    };
    Vec::from_iter(all.iter().map(page)).join("\n")
}
