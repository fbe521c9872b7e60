//! Jobs at a custodian, as the device that hands them over sees them. specs/protocol/custody.md.
//!
//! The data folder has a folder for each custodian, with a *ticket* for each handover whose end
//! this device has not seen. There, `ID.steps` has the custodian's name for detached steps.
//! `ID.origins` says where a job was submitted, which its custodian does not learn.

use crate::origins;
use futures::future::join_all;
use pocketmesh_api::custody::{GET_TERMS, Privacy, Terms};
use pocketmesh_api::{
    JobSummary, Origin, RunJob, fleet::GET_FLEET, job::LIST_JOBS, peer::LIST_PEERS,
};
use pocketmesh_cli::{
    context::{Context, Custodian},
    format::{
        names,
        quantity::{nano_roughly, utc},
        terminal::one_line,
    },
    outcome::Error,
    output,
    system::wait,
};
use pocketmesh_home::{
    Size,
    grants::{Kind, Table},
};
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_types::{Hash, JobId, UnixTime};
use std::{
    fs::{self, File},
    io::{self, Write},
    path::PathBuf,
    time::Duration,
};
use tokio::time::timeout;

const FOLDER: &str = "custodians";
/// A peer that hangs must not hold up the offers of the others. *Guess*.
const OFFER_WITHIN: Duration = Duration::from_secs(5);

/// A guest's limits, for people.
pub fn describe(terms: &Terms) -> String {
    format!(
        "{} nano-credits and {} of disk, until {} UTC",
        nano_roughly(terms.budget),
        Size(terms.disk),
        utc(terms.until)
    )
}

/// The connected peers that would take a job of this device.
///
/// Any cheat can offer that. So only peers are asked that the owner has chosen in some way: earlier
/// custodians, the members of a closed mesh, and the hosts of the bootstrap addresses.
pub async fn offers(context: &Context) -> Result<Vec<(Custodian, Terms)>, Error> {
    let home = context.home()?;
    let agreed = Table::of(&context.dir).read().devices(Kind::Custodian, "");
    let is_of_bootstrap = |address: &str| {
        let mut typed = home.config().bootstrap.iter();
        !address.contains("p2p-circuit")
            && typed.any(|typed| typed.split('/').take(3).eq(address.split('/').take(3)))
    };
    let mut peers = context.client().call(LIST_PEERS, ()).await?;
    peers.retain(|it| {
        context.is_in_closed_mesh() || agreed.contains_key(&it.peer) || is_of_bootstrap(&it.address)
    });
    let asked = peers
        .iter()
        .map(|&pocketmesh_api::Peer { peer, .. }| async move {
            let client = context.client().at(Some(peer));
            let answer = timeout(OFFER_WITHIN, client.call(GET_TERMS, ())).await;
            let name = names::of(&peer).map_or_else(|| peer.short(), Into::into);
            Some((Custodian { peer, name }, answer.ok()?.ok()??))
        });
    Ok(join_all(asked).await.into_iter().flatten().collect())
}

/// The settings of this device that a custodian has to follow.
pub fn privacy(context: &Context) -> Result<Privacy, Error> {
    let home = context.home()?;
    Ok(Privacy {
        fleet_only: home.config().jobs.fleet_only,
        lacks_mesh: home.lacks_mesh(),
    })
}

/// The file that makes a repeated command find its job, instead of starting a second one.
pub struct Ticket(PathBuf);

impl Ticket {
    /// Makes a request fit for the custodian, if there is one. That of a detached step is fit.
    pub fn attach(context: &Context, request: &mut RunJob) -> Result<Option<Self>, Error> {
        let (Some(custodian), None) = (&context.custodian, request.ticket) else {
            return Ok(None);
        };
        privacy(context)?.apply(&mut request.job);
        let (ticket, number) = Self::of(context, custodian, &request.job)?;
        request.ticket = Some(number);
        Ok(Some(ticket))
    }

    /// The ticket for a job or a job file, and the number by which the custodian knows it.
    pub fn of(
        context: &Context,
        custodian: &Custodian,
        job: &impl serde::Serialize,
    ) -> Result<(Self, Hash), Error> {
        let job = Hash::of(&serde_json::to_vec(job).map_err(Error::failed)?);
        let ticket = Self(folder_of(context, custodian).join(job.to_string()));
        let stamp = ticket.stamp().map_err(cannot_note)?;
        let number = Hash::of_parts("pocketmesh ticket 1", &[&job.0, &stamp]);
        Ok((ticket, number))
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

fn folder_of(context: &Context, custodian: &Custodian) -> PathBuf {
    context.dir.join(FOLDER).join(custodian.peer.to_string())
}

fn cannot_note(error: io::Error) -> Error {
    Error::failed(format!(
        "cannot note the handover: {error}; check the data folder and its disk"
    ))
}

/// Remembers where detached steps run.
pub fn note_steps(context: &Context, custodian: &Custodian, id: JobId) -> Result<(), Error> {
    let path = folder_of(context, custodian).join(format!("{id}.steps"));
    atomic_file::replace(&path, custodian.name.as_bytes(), Access::Owner).map_err(cannot_note)
}

pub fn forget_steps(context: &Context, custodian: &Custodian, id: JobId) {
    // At worst, the next command asks for them again.
    let _ = fs::remove_file(folder_of(context, custodian).join(format!("{id}.steps")));
}

/// Remembers the `origins` of a job at the context's custodian, if it has a working folder.
pub fn note_origins(context: &Context, id: JobId, origins: &[Origin]) -> Result<(), Error> {
    let has_folder = origins::path_of(origins, Origin::WORKING_FOLDER).is_some();
    let Some(path) = origins_file(context, id).filter(|_| has_folder) else {
        return Ok(());
    };
    let text = serde_json::to_vec(origins).map_err(Error::failed)?;
    atomic_file::replace(&path, &text, Access::Owner).map_err(cannot_note)
}

/// Those origins. Empty if they are unknown.
pub fn noted_origins(context: &Context, id: JobId) -> Vec<Origin> {
    let text = origins_file(context, id).and_then(|path| fs::read(path).ok());
    let origins = text.and_then(|text| serde_json::from_slice(&text).ok());
    origins.unwrap_or_default()
}

pub fn forget_origins(context: &Context, id: JobId) {
    if let Some(path) = origins_file(context, id) {
        // At worst, a small file stays.
        let _ = fs::remove_file(path);
    }
}

fn origins_file(context: &Context, id: JobId) -> Option<PathBuf> {
    Some(folder_of(context, context.custodian.as_ref()?).join(format!("{id}.origins")))
}

/// All detached steps, and where they run.
pub fn noted_steps(context: &Context) -> Vec<(Custodian, JobId)> {
    let paths_in = |folder: PathBuf| {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        entries.map(|entry| entry.path())
    };
    let notes = paths_in(context.dir.join(FOLDER)).flat_map(paths_in);
    let noted = notes.filter_map(|path| {
        let id = path.file_name()?.to_str()?.strip_suffix(".steps")?;
        let custodian = Custodian {
            peer: path.parent()?.file_name()?.to_str()?.parse().ok()?,
            name: fs::read_to_string(&path).ok()?,
        };
        Some((custodian, id.parse().ok()?))
    });
    noted.collect()
}

/// The jobs at each custodian that this device has used. Says which of them do not answer.
pub async fn jobs(context: &Context) -> Result<Vec<(Custodian, Vec<JobSummary>)>, Error> {
    let answers = ask_all(context).await?.into_iter();
    Ok(answers
        .filter_map(|(custodian, jobs)| Some((custodian, jobs?)))
        .collect())
}

/// The members and the other custodians that have had a job of this device.
async fn used(context: &Context) -> Result<Vec<Custodian>, Error> {
    let folder = context.dir.join(FOLDER);
    if !folder.exists() {
        return Ok(Vec::new());
    }
    let mut all = Table::of(&context.dir).read().devices(Kind::Custodian, "");
    let members = context.client().call(GET_FLEET, ()).await?.members;
    let others = members.into_iter().filter(|member| !member.is_here);
    all.extend(others.map(|member| (member.peer, member.name)));
    all.retain(|peer, _| folder.join(peer.to_string()).exists());
    let all = all.into_iter().map(|(peer, name)| Custodian { peer, name });
    Ok(all.collect())
}

async fn ask_all(context: &Context) -> Result<Vec<(Custodian, Option<Vec<JobSummary>>)>, Error> {
    let ask = async |custodian: Custodian| {
        let jobs = context
            .client()
            .at(Some(custodian.peer))
            .call(LIST_JOBS, ())
            .await;
        if let Err(error) = &jobs {
            output::note(one_line(&format!(
                "warning: the jobs at {} are unknown: {error}",
                custodian.name
            )));
        }
        (custodian, jobs.ok())
    };
    Ok(join_all(used(context).await?.into_iter().map(ask)).await)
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
        .map(|(custodian, _)| custodian.clone());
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
