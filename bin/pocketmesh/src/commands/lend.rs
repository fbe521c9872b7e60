//! `lend`: who may run native commands here, confined, and who lends to this device.

use crate::cli::Extras;
use pocketmesh_api::reason::trust::CANNOT_LEND;
use pocketmesh_api::status::GET_STATUS;
use pocketmesh_api::trust::{GET_TRUST, Lender, LoanTerms, TrustStatus};
use pocketmesh_cli::{
    args::Grantees,
    context::Context,
    format::{quantity, table::Table, terminal::one_line},
    grants::{self, names_of, unusable},
    outcome::{Error, Exit, Outcome},
    output,
    ui::{question, report::report},
};
use pocketmesh_home::{
    Home, Size,
    grants::{Grant, Kind, Row},
};
use pocketmesh_native::{
    has_gpu,
    loans::{self, Loan},
};
use pocketmesh_node::grants::can_lend;
use pocketmesh_types::native::check_names;
use serde_json::json;

pub async fn run(context: &Context, args: &Grantees, extras: Extras) -> Outcome {
    if args.is_empty() {
        list(context).await.map(|()| Exit::Complete)
    } else if args.remove {
        withdraw(context, args).await
    } else {
        give(context, args, loan_of(context, extras)?).await
    }
}

fn loan_of(context: &Context, extras: Extras) -> Result<Loan, Error> {
    let mut folders = Vec::new();
    for folder in &extras.folder {
        folders.extend(loans::paths_of(&context.dir, folder).map_err(Error::usage)?);
    }
    let default = Loan::default();
    let loan = Loan {
        folders,
        network: extras.network,
        gpu: extras.gpu,
        labels: extras
            .label
            .into_iter()
            .chain(extras.gpu.then(|| "gpu".into()))
            .collect(),
        disk: extras.disk.map_or(default.disk, |size| size.0),
        ..default
    };
    check_names(&loan.labels).map_err(Error::usage)?;
    if loan.disk == 0 {
        return Err(Error::usage("a task needs some disk: raise --disk"));
    }
    Ok(loan)
}

async fn give(context: &Context, args: &Grantees, mut loan: Loan) -> Outcome {
    let mut devices = grants::chosen(context, args).await?;
    let table = grants::table(context)?;
    let earlier = table.read().loans();
    // People repeat `--all` for a newcomer, which must not take anything from the others.
    if args.all && loan == Loan::default() {
        devices.retain(|peer, _| !earlier.contains_key(peer));
    }
    if devices.is_empty() {
        let note = "all members have a loan already".to_owned();
        return report(
            context,
            json!({ "devices": devices, "is_lent": true }),
            note,
        );
    }
    can_lend(&context.dir).map_err(Error::failed)?;
    output::note(warning(&names_of(&devices), &loan));
    for (peer, name) in &devices {
        loan.name.clone_from(name);
        if earlier.get(peer).is_some_and(|earlier| *earlier != loan) {
            output::note(format!(
                "warning: this replaces all that {name} was allowed, and restarts its tasks here"
            ));
        }
    }
    if loan.gpu && !has_gpu() {
        output::note("warning: this device shows no GPU, but would get the tasks that need one");
    }
    if let Err(why) = pocketmesh_native::can_mount(&context.dir) {
        output::note(format!(
            "warning: it gets no task that sends files, because {why}"
        ));
    }
    question::confirm("lend this device?", args.yes)?;
    for (peer, name) in &devices {
        loan.name.clone_from(name);
        let grant = Grant::new(*peer, Kind::Lend);
        table
            .give(&grant, &Row::new(name, &loan))
            .map_err(unusable)?;
    }
    grants::apply(context).await?;
    // The daemon may have fewer rights than this command, as under a supervisor.
    let status = context.client().call(GET_STATUS, ()).await?;
    if let Some(why) = status.trust.cannot_lend {
        let message = format!("the loan is saved, but not in force: {why}");
        return Err(Error::failed(message).advise(CANNOT_LEND.remedy()));
    }
    if !status.provide.active || context.home()?.config().provide.private {
        let why = one_line(&status.provide.reason);
        output::note(format!("warning: no borrower's task runs now: {why}"));
    }
    let me = pocketmesh_cli::format::names::of(&status.peer)
        .map_or_else(|| status.peer.to_string(), Into::into);
    let note = format!(
        "lent, until `{} lend --remove NAME`\nnext, on their side, if not done yet: `pocketmesh trust {me}`",
        context.program
    );
    report(
        context,
        json!({ "devices": devices, "is_lent": true }),
        note,
    )
}

/// What the person agrees to.
fn warning(names: &str, loan: &Loan) -> String {
    let mut text = format!(
        "The users of {names} can run any program here, confined and for free.\n  \
         A task reads /usr and parts of /etc, and writes up to {} in its own folder.\n  \
         It sees neither your home nor your processes.\n  \
         It can install Python packages from your index, even a private one.\n",
        Size(loan.disk)
    );
    for folder in &loan.folders {
        text += &format!(
            "  It can read and copy all that is in {}.\n",
            folder.display()
        );
    }
    text += if loan.network {
        "  It reaches the internet from your address, and the devices of your local network, such \
         as routers, printers and file servers. The ports of this device stay closed.\n"
    } else {
        "  It has no other network.\n"
    };
    if loan.gpu {
        text += "  It uses the GPU's driver directly, so it can freeze the screen, and may read what \
                 other programs have left in the GPU's memory.\n";
    }
    text + "This is weaker than the sandbox: a flaw in the kernel would give a task your rights. \
            Lend only to people whom you know."
}

async fn withdraw(context: &Context, args: &Grantees) -> Outcome {
    let table = grants::table(context)?;
    let devices = grants::revoked(args, table.read().devices(Kind::Lend, ""))?;
    for &peer in devices.keys() {
        let grant = Grant::new(peer, Kind::Lend);
        table.withdraw(&grant).map_err(unusable)?;
    }
    grants::apply(context).await?;
    // A running daemon removes the packages and the sent files itself.
    for peer in devices.keys().filter(|_| !Home::is_in_use(&context.dir)) {
        loans::remove_environments(&context.dir, peer).map_err(unusable)?;
        loans::remove_folders(&context.dir, peer).map_err(unusable)?;
    }
    let note = format!("no longer lent to: {}", names_of(&devices));
    report(
        context,
        json!({ "devices": devices, "is_lent": false }),
        note,
    )
}

async fn list(context: &Context) -> Result<(), Error> {
    let status = context.client().call(GET_TRUST, ()).await?;
    if context.json {
        return output::json(&status);
    }
    let mut borrowers = Table::new(&["borrower", ">core hours", ">data here", "may use"]);
    for it in &status.borrowers {
        let terms = it.loan.as_ref().map_or("nothing any more".into(), terms_of);
        borrowers.row([
            it.name.clone(),
            hours(it.lent_seconds),
            Size(it.kept_bytes).to_string(),
            terms,
        ]);
    }
    let mut lenders = Table::new(&["lender", ">core hours", "offers"]);
    for it in &status.lenders {
        lenders.row([it.name.clone(), hours(it.lent_seconds), offer_of(it)]);
    }
    let mut page = match status.borrowers[..] {
        [] => "you lend to nobody\n".into(),
        _ => borrowers.to_string(),
    };
    page += &match status.lenders[..] {
        [] => "\nno connected device lends to you\n".into(),
        _ => format!("\n{lenders}"),
    };
    let lent = status.borrowers.iter().filter(|it| it.loan.is_some());
    let holders = Vec::from_iter(lent.map(|it| it.peer));
    page += &grants::unconfirmed(context, "lend", &holders).await?;
    page.extend(
        status
            .cannot_lend
            .map(|why| format!("\nwarning: nothing is lent: {why}")),
    );
    output::page(page)
}

fn hours(seconds: u64) -> String {
    format!("{:.3}", seconds as f64 / 3600.0)
}

fn terms_of(loan: &LoanTerms) -> String {
    let mut parts = vec![format!("{} of disk", Size(loan.disk))];
    parts.extend(loan.network.then(|| "the network".into()));
    parts.extend(loan.gpu.then(|| "the GPU".into()));
    parts.extend(loan.folders.iter().map(|it| one_line(it)));
    parts.extend(loan.labels.iter().map(|it| format!("label {it}")));
    parts.join(", ")
}

fn offer_of(lender: &Lender) -> String {
    if !lender.is_connected {
        return "nothing now: not connected".into();
    }
    if lender.cores == 0 {
        return "nothing now: paused, or the loan has ended".into();
    }
    let cores = quantity::count(lender.cores.into(), "core");
    let mut text = format!("{cores}, {}", Size(lender.memory));
    text.extend(lender.labels.iter().map(|it| format!(", label {it}")));
    if !lender.is_trusted {
        text += "; unused until you `trust` it";
    }
    text
}

/// The lines of `status`.
pub fn status_lines(status: &TrustStatus) -> String {
    let borrowers = status.borrowers.iter();
    let kept = borrowers.clone().filter(|it| it.kept_bytes > 0);
    let kept = Vec::from_iter(kept.map(|it| format!("{} for {}", Size(it.kept_bytes), it.name)));
    let borrowers = borrowers.filter(|it| it.loan.is_some() && status.cannot_lend.is_none());
    let lenders = status
        .lenders
        .iter()
        .filter(|it| it.is_trusted && it.cores > 0);
    grants::status_line("lends to", borrowers.map(|it| &it.name))
        + &grants::status_line("holds", kept.iter())
        + &grants::status_line("borrows", lenders.map(|it| &it.name))
}
