//! `data`: what studies may ask about, and its privacy budget.

use super::study::{enforce, epsilon, unwritable, work};
use crate::{
    cli::study::{AddData, Data},
    context::Context,
    exit::{Error, Exit, Outcome},
    output,
    quantity::{self, count},
    table::{self, Table},
    terminal::one_line,
};
use pocketmesh_api::study::{DataSet, GET_STUDIES};
use pocketmesh_node::{
    study::table::{Survey, Table as Rows},
    study_folder::{Entry, Register, StudyFolder},
};
use pocketmesh_types::{DataId, Hash, site::is_label};

const EPSILON_DEFAULT: f64 = 4.0;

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
    let before = earlier(&register, &name, |it| {
        it.path == path || it.fingerprint == survey.fingerprint
    })?;
    let entry = Entry {
        name: Some(name.clone()),
        id: before.map_or(
            DataId(Hash::of(path.as_os_str().as_encoded_bytes())),
            |it| it.id,
        ),
        person: person.or_else(|| before.filter(|it| it.name.is_some())?.person.clone()),
        epsilon: budget
            .map(|it| it.0)
            .or(before.map(|it| it.epsilon))
            .unwrap_or(Some(EPSILON_DEFAULT)),
        fingerprint: survey.fingerprint,
        path,
    };
    let units = work(context, "reading the data", || {
        Rows::read(&entry.path, &[], entry.person.as_deref())
    })?
    .units
    .len();
    if before.is_some() {
        context.note("this data was added before: what it has spent stays spent");
    }
    register
        .data
        .iter_mut()
        .filter(|it| it.id == entry.id)
        .for_each(|it| it.name = None);
    register.data.push(entry.clone());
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

/// The newest entry of the same data, so that no new name or copy brings a new budget.
fn earlier<'a>(
    register: &'a Register,
    name: &str,
    is_same: impl Fn(&Entry) -> bool,
) -> Result<Option<&'a Entry>, Error> {
    let same = register.data.iter().rfind(|it| is_same(it)).map(|it| it.id);
    match register
        .named()
        .find(|(called, it)| (*called == name) != (Some(it.id) == same))
    {
        Some((called, _)) if called != name => Err(Error::usage(format!(
            "that is the data `{called}`: use that name"
        ))),
        Some(_) if same.is_some() => Err(Error::usage(format!(
            "other data is called `{name}`: choose another name"
        ))),
        // It has moved, and changed.
        Some((_, entry)) if !entry.path.exists() => Ok(Some(entry)),
        Some(_) => Err(Error::usage(format!(
            "other data is called `{name}`: choose another name, or replace its file"
        ))),
        None => Ok(register.data.iter().rfind(|it| Some(it.id) == same)),
    }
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
    let entry = register
        .data
        .iter_mut()
        .find(|it| it.name.as_deref() == Some(name))
        .ok_or_else(|| missing(name))?;
    entry.name = None;
    let left = Vec::from_iter(
        folder
            .consents()
            .into_iter()
            .filter(|(_, it)| it.data == entry.id)
            .map(|(study, _)| study),
    );
    let saved = left
        .iter()
        .try_for_each(|&it| folder.leave(it))
        .and_then(|()| folder.save(&register));
    drop(lock);
    enforce(context).await?;
    saved.map_err(unwritable)?;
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
    all.retain(|it| name.iter().all(|name| *name == it.name));
    match name {
        Some(name) if all.is_empty() => Err(missing(&name)),
        _ if context.json => output::json(&all),
        _ if all.is_empty() => {
            output::text("there is no data: add some with `pocketmesh data add NAME FILE`")
        }
        _ => output::text(page(&all)),
    }
}

fn list(all: &[DataSet]) -> String {
    let mut table = Table::new(&["data", "protects each", "spent", "budget", "path"]);
    for it in all {
        table.row([
            it.name.clone(),
            one_line(it.person.as_deref().unwrap_or("row")),
            epsilon(it.spent),
            epsilon(it.budget),
            one_line(&it.path),
        ]);
    }
    table.to_string()
}

fn log(all: &[DataSet]) -> String {
    let page = |data: &DataSet| {
        let mut table = Table::new(&["last (UTC)", "study", "to", "what left", "cost"]);
        for it in &data.log {
            let what = format!(
                "up to {} of {}",
                count(it.answers.into(), "sum"),
                count(it.numbers as u64, "number")
            );
            table.row([
                quantity::utc(it.last),
                it.name.clone(),
                table::peer(&it.researcher),
                what,
                it.epsilon
                    .map_or("no noise".into(), |_| epsilon(it.epsilon)),
            ]);
        }
        let table = if data.log.is_empty() {
            "nothing has left\n".into()
        } else {
            table.to_string()
        };
        format!(
            "{}: spent {}, budget {}\n{table}",
            data.name,
            epsilon(data.spent),
            epsilon(data.budget)
        )
    };
    Vec::from_iter(all.iter().map(page)).join("\n")
}
