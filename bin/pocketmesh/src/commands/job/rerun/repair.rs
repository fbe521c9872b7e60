//! What a job that runs again has in place of the old one's program, script and files.

use crate::cli::Rerun;
use pocketmesh_api::task::{DESCRIBE_TASK, LIST_ORIGINS};
use pocketmesh_api::{Builtin, Client, Origin, RerunJob, builtin::Runtime};
use pocketmesh_cli::{outcome::Error, ui::activity::Activity};
use pocketmesh_jobs::{
    input_files::{HiddenNames, InputFile, InputFiles},
    inputs::{InputArgs, Inputs},
    origins,
    program::Program,
    run::{follow::snapshot, native, paths::Paths},
    script::{Packages, Script},
};
use pocketmesh_types::placeholder::{self, Row};
use std::path::{Path, PathBuf};

/// The old job.
pub struct Earlier {
    origins: Vec<Origin>,
    /// The place of its Python script under `/in`.
    script: Option<String>,
    /// Whether a built-in runtime runs that. Only then is it known what the script can import.
    is_built_in: bool,
    /// Whether its tasks run in the sandbox, and have a working folder.
    has_folder: bool,
}

impl Earlier {
    /// Asks the daemon.
    pub async fn fetch(client: &Client, job: &str) -> Result<Self, Error> {
        let first = snapshot(client, job).await?.first_index;
        let spec = client.call(DESCRIBE_TASK, (job, first)).await?.spec;
        let origins = client.call(LIST_ORIGINS, job).await?;
        let is_built_in = Runtime::with_any_id(spec.program).is_some();
        let script = spec.args.iter().enumerate().find_map(|(at, arg)| {
            let arg = placeholder::fill(arg, |_| "");
            let relative = Some(arg.trim_start_matches("./"))
                .filter(|place| Origin::find(&origins, place).is_some());
            let place = arg.strip_prefix("/in/").or(relative)?;
            (is_built_in && at == 0 || place.ends_with(".py")).then(|| place.to_owned())
        });
        Ok(Self {
            origins,
            script,
            is_built_in,
            has_folder: spec.folder.is_some(),
        })
    }
}

/// The replacements. Of two for the same place, the first one counts.
pub struct Repair {
    program: Option<(PathBuf, Program)>,
    script: Option<Script>,
    inputs: Inputs,
    hidden: HiddenNames,
}

impl Repair {
    /// Reads what the command line names, except for a script, which needs the old job.
    pub fn named(args: &Rerun) -> Result<Self, Error> {
        let inputs = InputArgs::new(&args.input)?;
        if inputs.has_streams() {
            return Err(Error::usage(
                "the tasks keep their standard input: write -i SRC:DST to replace a file under \
                 /in, or use `run` for other input",
            ));
        }
        let module = args.program.as_deref().filter(|path| !Script::is_at(path));
        Ok(Self {
            program: module.map(read).transpose()?,
            script: None,
            inputs: inputs.find(&[], u64::MAX)?,
            hidden: HiddenNames::default(),
        })
    }

    /// Adds the paths of `--send` to the working folder.
    pub fn send(&mut self, sent: &[PathBuf], earlier: &Earlier) -> Result<(), Error> {
        if !sent.is_empty() && !earlier.has_folder {
            return Err(Error::usage(
                "only a sandboxed job with a working folder can send more: use `run`",
            ));
        }
        let mut paths = Paths::sending(sent)?;
        paths.add_task(&Row::new())?;
        self.hidden = paths.send_with(&mut self.inputs.files)?;
        Ok(())
    }

    /// Puts a script into the place of the old one, so that the job's arguments still name it.
    pub fn take_script(&mut self, path: &Path, earlier: &Earlier) -> Result<(), Error> {
        let place = earlier.script.clone().ok_or_else(|| {
            Error::usage(
                "the job ran no Python script: replace a file with -i SRC:DST, or use `run`",
            )
        })?;
        self.add([InputFile {
            place,
            path: path.into(),
            len: None,
        }])?;
        let modules = self.modules_of(path, earlier)?;
        self.add(modules)
    }

    /// The files of the old job that have changed on the disk, and have no replacement.
    pub fn changed(&self, earlier: &Earlier) -> Vec<Origin> {
        let kept = earlier
            .origins
            .iter()
            .filter(|origin| !self.has(&origin.place));
        kept.filter(|origin| origins::has_changed(origin))
            .cloned()
            .collect()
    }

    /// Takes these, and the modules that a script imports only now.
    pub fn take_changed(&mut self, changed: &[Origin], earlier: &Earlier) -> Result<(), Error> {
        if let Some(place) = earlier.script.as_ref().filter(|place| !self.has(place))
            && let Some(script) = Origin::find(&earlier.origins, place)
            && Path::new(&script.path).is_file()
        {
            let mut modules = self.modules_of(script.path.as_ref(), earlier)?;
            modules.retain(|module| Origin::find(&earlier.origins, &module.place).is_none());
            self.add(modules)?;
        }
        if let Some(program) = Origin::find(changed, "") {
            self.program = Some(read(program.path.as_ref())?);
        }
        self.add(files_of(changed))
    }

    /// Says which modules go along with a script.
    pub fn script_note(&self) -> Option<String> {
        self.script.as_ref()?.note()
    }

    /// Uploads the replacements, and returns the request for the new job.
    pub async fn upload(
        self,
        client: &Client,
        args: &Rerun,
        earlier: &Earlier,
        activity: &Activity,
    ) -> Result<RerunJob, Error> {
        self.inputs.refuse_data_folders()?;
        let mut module = None;
        if let Some((path, program)) = &self.program {
            module = Some((&**path, program.upload(client).await?.id));
        }
        // The script may need another runtime now.
        let runtime = self
            .script
            .map(|script| Builtin::Python(script.runtime).id());
        let mut files = self.inputs.files.upload(client, activity).await?;
        let mut origins = origins::of(module, &self.inputs.files, &files);
        if Origin::find(&earlier.origins, Origin::WORKING_FOLDER).is_some() {
            origins.extend(origins::of_result(args.output.as_deref()));
        }
        files.extend(self.hidden.upload(client).await?);
        Ok(RerunJob {
            failed: args.failed,
            changed: args.changed,
            fan_in: args.fan_in,
            budget: args.budget,
            program: module.map(|(_, id)| id).or(runtime),
            env: args.task.variables(),
            limits: args.task.limits(),
            origins,
            files,
            fleet_only: args.privacy.choice(),
            trusted_only: args.trusted.trusted_only.then_some(true),
            check_trusted: args.trusted.check_trusted.then_some(true),
            needs: native::needs(&args.command.needs)?,
            retries: args.command.retries,
            exclude: args.command.exclude.clone(),
        })
    }

    fn modules_of(&mut self, script: &Path, earlier: &Earlier) -> Result<Vec<InputFile>, Error> {
        if !earlier.is_built_in {
            return Ok(Vec::new());
        }
        let kept = files_of(&earlier.origins).filter(|file| !self.has(&file.place));
        let mut given = InputFiles::default();
        given.add(&Vec::from_iter(kept))?;
        given.add(self.inputs.files.files())?;
        Ok(self
            .script
            .insert(Script::read(script, &given, Packages::Installed)?)
            .files[1..]
            .to_vec())
    }

    fn has(&self, place: &str) -> bool {
        let mut files = self.inputs.files.files().iter();
        place.is_empty() && self.program.is_some() || files.any(|file| file.place == place)
    }

    fn add(&mut self, files: impl IntoIterator<Item = InputFile>) -> Result<(), Error> {
        let new = Vec::from_iter(files.into_iter().filter(|file| !self.has(&file.place)));
        self.inputs.files.add(&new)
    }
}

fn read(path: &Path) -> Result<(PathBuf, Program), Error> {
    Ok((path.into(), Program::read(path, "the program")?))
}

fn files_of(origins: &[Origin]) -> impl Iterator<Item = InputFile> {
    let files = origins.iter().filter(|origin| origin.is_input_file());
    files.map(|origin| InputFile {
        place: origin.place.clone(),
        path: origin.path.clone().into(),
        len: None,
    })
}
