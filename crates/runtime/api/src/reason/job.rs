//! Why a job waits, and what else its owner is warned of.
//!
//! Numbers and names in the sentences are examples. The daemon reports the real ones.

use super::{ASK_WORKERS, CONNECT, EXPLAIN, NOTHING};
use crate::declare;

declare! {
    QUOTA_FULL = "quota_full":
        "the storage quota of this device is full: 900 MiB of 1 GiB are still needed, and an \
         output does not fit",
        "fetch or remove results (`pocketmesh job list --wide`), or allow more with `pocketmesh \
         config set storage.quota SIZE`";
    JOB_PAUSED = "job_paused": "the job is paused", "`pocketmesh job resume` continues it";
    DISK_FULL_HERE = "disk_full_here":
        "this device's disk is full",
        "free some space, and the job continues by itself";
    DEVICE_FAILS = "device_fails":
        "this device fails, and tries again: Too many open files (os error 24)",
        "remove that cause, and the job continues by itself";
    IDENTITY_ELSEWHERE = "identity_elsewhere":
        "another device uses the identity of this one, and gets its messages",
        "stop that device, and create a peer of its own there with `pocketmesh init`";
    NO_PEERS = "no_peers": "no peer is connected", CONNECT;
    NO_MEMBER = "no_member":
        "the job may not leave your fleet, and no member takes it",
        "`pocketmesh fleet list` shows which members are connected";
    NO_MESH = "no_mesh":
        "the job stays with your own and trusted devices, because you have chosen no mesh",
        "choose one with `pocketmesh join` or `mesh create`, or let any neighbour run a job with \
         `--mesh`";
    NO_CONSENT = "no_consent":
        "no device that is connected and may work allows your native tasks",
        "run `pocketmesh native allow NAME` on one of your fleet, or `pocketmesh lend NAME` on a \
         colleague's and `pocketmesh trust NAME` here";
    NEEDS_UNMET = "needs_unmet":
        "no device that allows your native tasks has the cores, memory, labels, commands and \
         Python packages that they need",
        "ask for less with `--needs`, or install what is missing, such as uv; `pocketmesh lend` \
         shows what lenders have, and `pocketmesh job attempts` what they lack";
    QUEUED = "queued":
        "all cores that suit your native tasks are busy with other jobs of yours",
        "the tasks start as soon as a core is free; `pocketmesh job list` shows the other jobs";
    DEVICE_SET_ASIDE = "device_set_aside":
        "a device fails tasks that others finish, so it gets no more of this job",
        "`pocketmesh job attempts` shows why, and `--exclude` keeps later jobs off it";
    TASK_WARNS = "task_warns":
        "a device has a warning about a native task that runs there",
        "`pocketmesh job attempts` shows all such warnings";
    NO_TRUSTED = "no_trusted":
        "the job is kept to devices that you trust, and none takes it",
        "`pocketmesh trust` shows which are connected; one of another release takes no jobs";
    TURN = "turn":
        "other jobs of this device were offered first, and peers accept a limited number of offers \
         a minute: this one is offered in 42 s",
        NOTHING;
    NEXT_OFFER = "next_offer": "about to be offered", NOTHING;
    BIDS = "bids": "waiting for bids: 3 neighbours heard the offer", NOTHING;
    NO_ANSWER = "no_answer": "no peer has answered any of 3 offers", EXPLAIN;
    DISTRUSTED = "distrusted":
        "2 peers connected, and none may work for this job: each has returned a wrong result, or \
         withheld one",
        CONNECT;
    DENIED_HERE = "denied_here":
        "you have denied 2 connected peers, and no other can work for this job",
        "see `pocketmesh deny list`, or connect to more peers";
    REQUIREMENT = "requirement": "2 peers connected, and none meets `--require`", EXPLAIN;
    CHECKS_TOO_DEAR = "checks_too_dear":
        "nobody is hired, because this device would have to check nearly every result",
        "use more and shorter tasks, or `pocketmesh trust NAME` for workers whom you know";
    FEW_GROUPS = "few_groups":
        "nobody is hired: each result of this job must run twice, and with peers at fewer than four \
         addresses this device would have to repeat them all",
        "connect to peers at more addresses, or `pocketmesh trust NAME` for workers whom you know";
    UPLOAD_TOO_SLOW = "upload_too_slow":
        "nobody is hired, because the upload would take longer than the job",
        "send less data, or submit the job from a device with a faster line";
    FEW_WORKERS = "few_workers":
        "1 of the 2 workers that each task needs; waiting for more",
        EXPLAIN;
    WORKERS_SILENT = "workers_silent":
        "2 workers stopped answering: if that lasts, the tasks go to others",
        "`pocketmesh doctor` checks this device's connection";
    STALLED = "stalled":
        "2 workers hired, but nothing is computed: files may still be on their way, or other jobs \
         go first there",
        ASK_WORKERS;
    WORKERS_LEFT = "workers_left":
        "all workers have left, and the job will be offered again; the last one disconnected: its \
         tasks go to others",
        EXPLAIN;
    WORKERS_FAIL = "workers_fail":
        "2 workers could not finish most tasks, and may try again after a minute",
        "`pocketmesh job describe` shows more";
    PAYMENTS = "payments": "2 workers will continue when earlier results are paid", NOTHING;
    PAYMENTS_STOPPED = "payments_stopped":
        "the workers wait to be paid, but this device makes no payments",
        "`pocketmesh status` says why";
    AUDITS = "audits": "50 results here, and held until their audits agree", NOTHING;
    RESULTS = "results":
        "2 workers finished all tasks that can be given out: the last results are on their way",
        NOTHING;
    RUNS_AGAIN = "runs_again":
        "tasks run again for 120 final results that only refuted workers had computed",
        "`pocketmesh job describe` lists those that prove wrong";
    DEAR_WORKER = "dear_worker":
        "nobody else took the job, so a worker was hired for 900 nano-credits per gigafuel, more \
         than other prices justify",
        "`--max-price` limits the price, and `--budget` the total";
    ASSUMES_INDEPENDENT = "assumes_independent":
        "workers at one address counted as independent, so their owner alone could change results",
        "leave out `--assume-independent` for real work";
    HIRED = "hired":
        "it was invited, because it owes you work",
        NOTHING;
}
