//! Jobs at a custodian, as the device that hands them over sees them. specs/protocol/custody.md.
//!
//! The data folder has a folder for each custodian, with a *ticket* for each handover whose end
//! this device has not seen.

use crate::{context::Context, format::terminal::one_line, outcome::Error, output, system::wait};
use futures::future::join_all;
use pocketmesh_api::{FleetMember, JobSummary, RunJob, fleet::GET_FLEET, job::LIST_JOBS};
use pocketmesh_types::{Hash, UnixTime};
use std::{
    fs::{self, File},
    io::{self, Write},
    path::PathBuf,
};

const FOLDER: &str = "custodians";

/// The context in which requests go to the member with this name.
pub async fn at(context: &Context, name: &str) -> Result<Context, Error> {
    let members = context.client().call(GET_FLEET, ()).await?.members;
    let is_meant = |it: &FleetMember| it.name == name || it.peer.to_string() == name;
    let member = members.into_iter().find(is_meant).ok_or_else(|| {
        Error::usage(format!(
            "`{name}` is not a member of your fleet: `{} fleet list` shows them",
            context.program
        ))
    })?;
    Ok(Context {
        custodian: Some(member).filter(|it| !it.is_here),
        ..context.clone()
    })
}

/// The file that makes a repeated command find its job, instead of starting a second one.
pub struct Ticket(PathBuf);

impl Ticket {
    /// Makes a request fit for the custodian, if there is one.
    pub fn attach(context: &Context, request: &mut RunJob) -> Result<Option<Self>, Error> {
        let Some(custodian) = &context.custodian else {
            return Ok(None);
        };
        // The custodian's own default must not send private data to strangers.
        let home = context.home()?;
        let job = &mut request.job;
        let is_private = home.config().jobs.fleet_only && !job.trusted_only;
        job.fleet_only = job.fleet_only.or(is_private.then_some(true));
        job.trusted_only |= home.lacks_mesh() && !job.mesh && job.fleet_only != Some(true);
        let job = Hash::of(&serde_json::to_vec(&request.job).map_err(Error::failed)?);
        let ticket = Self(
            context
                .dir
                .join(FOLDER)
                .join(custodian.peer.to_string())
                .join(job.to_string()),
        );
        let stamp = ticket.stamp().map_err(|error| {
            Error::failed(format!(
                "cannot note the handover: {error}; check the data folder and its disk"
            ))
        })?;
        request.ticket = Some(Hash::of_parts("pocketmesh ticket 1", &[&job.0, &stamp]));
        Ok(Some(ticket))
    }

    fn stamp(&self) -> io::Result<Vec<u8>> {
        self.0.parent().map_or(Ok(()), fs::create_dir_all)?;
        let mut file = File::options().create(true).append(true).open(&self.0)?;
        if file.metadata()?.len() == 0 {
            file.write_all(&wait::since(UnixTime(0)).as_nanos().to_le_bytes())?;
        }
        // The file, its two folders, and the data folder.
        self.0
            .ancestors()
            .take(4)
            .try_for_each(|it| File::open(it)?.sync_all())?;
        fs::read(&self.0)
    }

    /// The person knows of the job. The same command starts a new one from now on.
    pub fn redeem(self) {
        // At worst, the next command shows this job again.
        let _ = fs::remove_file(self.0);
    }
}

/// The jobs at each custodian that this device has used. Says which of them do not answer.
pub async fn jobs(context: &Context) -> Result<Vec<(FleetMember, Vec<JobSummary>)>, Error> {
    let answers = ask_all(context).await?.into_iter();
    Ok(answers
        .filter_map(|(member, jobs)| Some((member, jobs?)))
        .collect())
}

async fn ask_all(context: &Context) -> Result<Vec<(FleetMember, Option<Vec<JobSummary>>)>, Error> {
    let folder = context.dir.join(FOLDER);
    if !folder.exists() {
        return Ok(Vec::new());
    }
    let mut members = context.client().call(GET_FLEET, ()).await?.members;
    members.retain(|member| folder.join(member.peer.to_string()).exists());
    let ask = async |member: FleetMember| {
        let jobs = context
            .client()
            .at(Some(member.peer))
            .call(LIST_JOBS, ())
            .await;
        if let Err(error) = &jobs {
            output::note(one_line(&format!(
                "warning: the jobs at {} are unknown: {error}",
                member.name
            )));
        }
        (member, jobs.ok())
    };
    Ok(join_all(members.into_iter().map(ask)).await)
}

/// The context for requests about a job: that of its custodian, if it has one.
pub async fn of_job(context: &Context, job: &str) -> Result<Context, Error> {
    let has = |jobs: &[JobSummary]| {
        jobs.iter()
            .any(|it| it.id.to_string().starts_with(&job.to_lowercase()))
    };
    if !context.dir.join(FOLDER).exists() || has(&context.client().call(LIST_JOBS, ()).await?) {
        return Ok(context.clone());
    }
    let all = ask_all(context).await?;
    let custodian = all
        .iter()
        .find(|(_, jobs)| jobs.as_deref().is_some_and(has))
        .map(|(member, _)| member.clone());
    if custodian.is_none()
        && let Some((silent, _)) = all.iter().find(|(_, jobs)| jobs.is_none())
    {
        return Err(Error::failed(format!(
            "job {job} may be at {}: try again when that is online",
            silent.name
        )));
    }
    Ok(Context {
        custodian,
        ..context.clone()
    })
}
