//! The limits on what other peers and jobs may use. Timeouts are in the files that wait. Each name
//! ends in its unit, and each comment gives the reason for the value. *Guess* marks a value that
//! was never measured.

use crate::fairness::Rate;
use core::time::Duration;

/// The size of an offer. Every peer on its topic forwards it.
pub const OFFER_BYTES_MAX: usize = 16 << 10;
/// The size of a bid, which holds only a few numbers.
pub const BID_BYTES_MAX: usize = 4 << 10;
/// The size of a direct message, including its framing.
pub const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// The size at which a sender ends a message that it fills with many small items. It is far below
/// the maximum, and large enough to amortise the overhead.
pub const MESSAGE_BYTES_TARGET: usize = 128 << 10;
/// The largest input or output that travels inside a message. Larger ones travel as blobs.
pub const INLINE_BYTES_MAX: usize = 4 << 10;
/// How much of a task's standard output is passed on while it runs. Nobody pays for these bytes,
/// and both daemons hold them in memory. Guess: ten thousand tokens of a chat.
pub const PROVISIONAL_BYTES_MAX: usize = 256 << 10;
/// The size of a program. The largest published one that we know, Yosys, has 78 MiB.
pub const PROGRAM_BYTES_MAX: u64 = 128 << 20;
/// The size of a blob. A blob is checked as a whole before it becomes visible, so this limits a
/// temporary file.
pub const BLOB_BYTES_MAX: u64 = 1 << 30;
/// The size of a blob that all tasks of a job read as a file, such as a model. Beyond
/// [`BLOB_BYTES_MAX`], the job needs the profile `det-3`.
pub const SHARED_FILE_BYTES_MAX: u64 = 8 << 30;
/// The nesting depth of CBOR. Our deepest message has 7 levels.
pub const CBOR_DEPTH_MAX: usize = 16;
/// Tasks of one job. Sets of them are bitmaps, not single rows.
pub const TASKS_PER_JOB_MAX: u32 = 10_000_000;
/// Source blobs of one job's inputs. They are named in one request, and their list is read as a
/// whole.
pub const SOURCES_PER_JOB_MAX: usize = 20_000;
/// Tasks named in one message. This keeps the processing time of a message below a few
/// milliseconds.
pub const TASKS_PER_MESSAGE_MAX: usize = 1024;
/// The name, arguments and environment of a job together. They travel in every lease.
pub const JOB_TEXT_BYTES_MAX: usize = 12 << 10;
/// The arguments of one task after `{input.name}` and `{input.path}` are replaced. A worker holds
/// them for every task that waits.
pub const NAMED_ARGS_BYTES_MAX: usize = 2 * JOB_TEXT_BYTES_MAX;
/// The list from which these two get their values: 100 bytes for each file of the largest job.
pub const INPUT_PATHS_BYTES_MAX: u64 = 2 << 20;
/// Exit codes that one job can count as success. They travel in every lease. Guess.
pub const OK_CODES_MAX: usize = 32;
/// Files in one tree, under `/in` or `/out`. This is enough for some thousand frames or tables;
/// more files belong in an archive.
pub const TREE_FILES_MAX: usize = 4096;
/// The length of a path in a tree: half of what Linux allows, which leaves room for the folder that
/// contains the tree.
pub const PATH_BYTES_MAX: usize = 2048;
/// The length of one name in a path, which every file system allows.
pub const NAME_BYTES_MAX: usize = 255;
/// The size of the list of a tree's files.
pub const TREE_BYTES_MAX: u64 = 1 << 20;
/// The same for a folder of a native task: some 700,000 files. Both daemons hold it in memory.
pub const FOLDER_LIST_BYTES_MAX: u64 = 128 << 20;
/// Replicas of one task. Above 2, it is cheaper if the requester runs the task itself; 16 is
/// generous.
pub const REPLICAS_MAX: u8 = 16;
/// The largest target error of an audited job, in parts per billion. A job that tolerates more than
/// one wrong result in ten needs no audits.
pub const ERROR_PPB_MAX: u32 = 100_000_000;
/// The largest assumed share of saboteurs, in parts per million. No promise holds if they have half
/// of the seats.
pub const SABOTEURS_PPM_MAX: u32 = 490_000;
/// Results in one audit window. One wrong result voids the whole window, and the requester keeps
/// its results until it is final.
pub const WINDOW_RESULTS_MAX: u32 = 10_000;
/// The depth of an offer's topic. At 2⁻¹⁶ of a mesh of 30 million peers, some hundred peers still
/// receive the offer.
pub const OFFER_DEPTH_MAX: u8 = 16;
/// Addresses in an offer under which the requester can be reached: IPv4 and IPv6, in the local
/// network and outside.
pub const CONTACTS_MAX: usize = 4;
/// The length of one such address. The longest leads through a relay over IPv6 and QUIC, and has 66
/// bytes.
pub const CONTACT_BYTES_MAX: usize = 72;
/// What a relay may ask, in nano-credits for a GiB. Its clients do not choose it by price, so it
/// gets at most half of what a worker earns by default for moving the same bytes.
pub const RELAY_PRICES: core::ops::RangeInclusive<u64> = 1..=12_500;
/// Offers that a worker holds until their bidding round.
pub const OFFERS_HELD_MAX: usize = 10_000;
/// Bids that one auction accepts.
pub const BIDS_PER_OFFER_MAX: usize = 256;
/// Groups whose bids an auction waits for, if the lottery picks its bidders.
pub const BIDS_WANTED: usize = 64;
/// The same for a job whose error bound does not depend on how its workers are chosen.
pub const BIDS_WANTED_MIN: usize = 16;
/// Leases that a worker holds at the same time.
pub const LEASES_PER_WORKER_MAX: usize = 64;
/// Leases that a job has at the same time. Each needs a connection and a window of results. Guess.
pub const LEASES_PER_JOB_MAX: usize = 512;
/// Connections in total.
pub const CONNECTIONS_MAX: u32 = 256;
/// Connections that are still being set up.
pub const CONNECTIONS_PENDING_MAX: u32 = 32;
/// What a peer that has not been useful yet may cost in messages, counted in signature checks of
/// some 50 µs. A bidder sends a few messages, and a requester with a new lease some dozens. A peer
/// that constantly sends useless ones takes 1 % of a core. Guess.
pub const UNPROVEN_MESSAGES: Rate = Rate {
    burst: 128,
    per_second: 200,
};
/// Messages that wait for one peer's stream. If the queue is full, the peer is too slow and is
/// disconnected.
pub const SEND_QUEUE_MESSAGES_MAX: usize = 4096;

/// The reserve: executions that a worker may have unpaid beyond a slice. They are kept for audits,
/// without which no worker would be paid. A window needs one to three of them for each quarter of a
/// slice.
pub const HOLD_BACK_TASKS: u32 = 20;
/// Tasks in one slice, and so in one receipt. The worker has this many results at stake, besides
/// the reserve. Their ranges take at most 2.8 KiB, however scattered they are.
pub const SLICE_TASKS_MAX: u32 = 256;
/// Tasks in one slice, unless the lease states another number. A client pays half a slice at a
/// time, so that a worker with short tasks does not wait for a round trip. Results of long tasks
/// become due by time (specs/protocol/settlement.md §4). Guess.
pub const SLICE_TASKS_DEFAULT: u32 = 256;
/// For short tasks a slice has more results: as many as burn this much fuel, which takes one core a
/// second. So a worker waits for a payment only if the unpaid work is worth it.
pub const SLICE_FUEL: u64 = 1_000_000_000;
/// Tasks in one slice, however short they are. Guess.
pub const SLICE_SHORT_TASKS_MAX: u32 = 4_096;
/// The fuel that is charged for fetching and compiling one byte of a program: one second of one
/// core for each MiB. Guess.
pub const PROGRAM_FUEL_PER_BYTE: u64 = 1_000;
/// The largest balance with one counterparty, in atto-credits: 10¹² credits. With this limit, the
/// sums over all counterparties and their four accounts cannot overflow, so no peer can block the
/// books with an absurd promise.
pub const BALANCE_MAX: u128 = 1 << 100;
/// The highest price for moved data, in nano-credits per GiB: a million credits. Then even the most
/// expensive receipt, for 256 tasks that move two GiB each, stays below 2⁹⁰ atto-credits.
pub const PER_GIB_MAX: u64 = 1_000_000_000_000_000;
/// Agreements of one service with one peer, in one direction, whose paid units the accounts
/// remember. Beyond that they forget the one that was not paid for the longest time. Guess.
pub const AGREEMENTS_PER_PEER_MAX: usize = 64;
/// The size of a receipt, voucher or acknowledgement with its signature.
pub const STATEMENT_BYTES_MAX: usize = 4 << 10;
/// Receipts that one voucher pays. They travel with the voucher in one message.
pub const RECEIPTS_PER_VOUCHER_MAX: usize = 64;
/// Peers with which there are accounts. 65,536 of them take some 60 MiB at worst. If all are in
/// use, strangers are not served on credit.
pub const COUNTERPARTIES_MAX: usize = 1 << 16;
/// Open reservations with one peer: one for each lease in either direction, and room for the next
/// ones.
pub const RESERVATIONS_PER_PEER_MAX: usize = 4 * LEASES_PER_WORKER_MAX;
/// Lanes of vouchers with one peer, in each direction. A client opens only the first, but stored
/// journals have up to this many.
pub const LANES_PER_PEER_MAX: usize = 4;
/// Jobs shared with one peer whose paid seats are remembered at the same time.
pub const JOBS_PER_PEER_MAX: usize = 4 * LEASES_PER_WORKER_MAX;
/// Public prefixes whose allowances are counted at the same time. Full ones are forgotten first. If
/// none can be forgotten, further prefixes get no allowance.
pub const ALLOWANCE_BUCKETS_MAX: usize = 1 << 14;

/// Devices in one fleet. Each of them sends the list of all members to all others.
pub const FLEET_MEMBERS_MAX: usize = 64;
/// The length of a member's name, which people type and read in tables.
pub const FLEET_NAME_BYTES_MAX: usize = 32;
/// The size of a fleet's list: 64 members of at most 79 bytes each, and the rest of the list.
pub const FLEET_LIST_BYTES_MAX: usize = 6 << 10;
/// The lifetime of a fleet's list. After a device is removed, members that have not heard of it
/// trust it for at most this long. The owner's device may be off for half of it without harm.
pub const FLEET_LIST_LIFE: Duration = Duration::from_secs(7 * 24 * 3600);
/// The lifetime of an invitation: enough to carry a code to another device.
pub const FLEET_INVITATION_LIFE: Duration = Duration::from_secs(15 * 60);
/// Invitations that are remembered. A new one displaces the oldest.
pub const FLEET_INVITATIONS_MAX: usize = 16;

/// Devices that can enter a closed mesh with one invitation: the computers of a large school.
pub const INVITED_DEVICES_MAX: u16 = 1024;
/// The size of a pass, which has three statements of at most 330 bytes. A stranger can send it.
pub const PASS_BYTES_MAX: usize = 2 << 10;

/// The largest accepted difference between our wall clock and that in a peer's statement. Beyond it
/// the statement is stale.
pub const CLOCK_SKEW: Duration = Duration::from_secs(120);
/// The lifetime of our offers: each must cross the mesh, and its lease must be answered.
pub const OFFER_LIFE: Duration = Duration::from_secs(60);
/// The longest that finished results wait for a full batch. The next task may be a long one.
/// *Guess*: a batch costs both sides together some 2 ms, so it should cover far more work.
pub const BATCH_WAIT: Duration = Duration::from_millis(200);
/// The number of heartbeats that a peer may miss.
pub const HEARTBEATS_MISSED_MAX: u32 = 3;
/// How long a requester without a line and its workers wait for each other. *Guess*: a tunnel or a
/// router's restart is shorter, and so are sandboxed tasks.
pub const ABSENCE_MAX: Duration = Duration::from_secs(600);
/// The period over which the offers of a requester are counted.
pub const OFFER_PERIOD: Duration = Duration::from_secs(60);
/// Offers of one requester that are passed on within one [`OFFER_PERIOD`], and notices that close
/// them. Guess: enough for twenty jobs that look for workers as often as they may.
pub const OFFERS_PER_PERIOD_MAX: u32 = 120;
/// The longest lifetime of an offer.
pub const OFFER_LIFE_MAX: Duration = Duration::from_secs(600);

/// The size of a WebAssembly page.
pub const WASM_PAGE_BYTES: u64 = 64 << 10;
/// The default fuel limit: about five minutes of one desktop core.
pub const DEFAULT_TASK_FUEL: u64 = 1_000_000_000_000;
/// The default memory limit. It leaves room for other programs on a phone.
pub const DEFAULT_TASK_MEMORY_BYTES: u64 = 256 << 20;
/// The default output limit.
pub const DEFAULT_TASK_OUTPUT_BYTES: u64 = 16 << 20;
/// The default time limit: ten minutes.
pub const DEFAULT_TASK_WALL_MS: u64 = 600_000;
/// The highest fuel limit: about a day of one core.
pub const TASK_FUEL_MAX: u64 = 1 << 50;
/// Everything that 32-bit WebAssembly can address. It is the highest memory limit under `det-2`.
pub const WASM_MEMORY_BYTES_MAX: u64 = 4 << 30;
/// The highest memory limit. Files count towards it.
pub const TASK_MEMORY_BYTES_MAX: u64 = WASM_MEMORY_BYTES_MAX + SHARED_FILE_BYTES_MAX;
/// The highest output limit.
pub const TASK_OUTPUT_BYTES_MAX: u64 = 1 << 30;
/// The most data that one task can move and be paid for: its input, which is a blob, its streams
/// and files, and the list of its files.
pub const TASK_BYTES_MAX: u64 = BLOB_BYTES_MAX + TASK_OUTPUT_BYTES_MAX + TREE_BYTES_MAX;
/// The highest time limit: one day.
pub const TASK_WALL_MS_MAX: u64 = 86_400_000;
/// The highest time limit of a native task, and its default: 30 days, for long trainings.
pub const NATIVE_WALL_MS_MAX: u64 = 30 * 86_400_000;
/// The requirements of a Python environment: a thousand packages. They travel in every lease.
pub const REQUIREMENTS_BYTES_MAX: usize = 32 << 10;
/// The paths that a native job sends and returns, all together. They travel in every lease too.
pub const NATIVE_PATHS_BYTES_MAX: usize = 64 << 10;
/// The rows of a native job, as JSON. The daemon holds all of them while it lists their files.
pub const NATIVE_ROWS_BYTES_MAX: u64 = 16 << 20;

/// A shard, or a commit of ordinary size. Both ends hold a few of them in memory.
pub const SHARD_BYTES_MAX: u64 = 4 << 20;
/// A commit. One with a single file of [`STORED_FILE_BYTES_MAX`] in pieces of 1 MiB must fit.
pub const COMMIT_BYTES_MAX: u64 = 32 << 20;
/// A file in a locker.
pub const STORED_FILE_BYTES_MAX: u64 = 1 << 40;
/// The path of such a file: that of Linux.
pub const STORED_PATH_BYTES_MAX: usize = 4096;
/// The sets of a locker. Their roster travels with every visit.
pub const SETS_MAX: usize = 32;
/// The places of a set. The hash table has 20 records for a key, and each keeper needs one.
pub const PLACES_MAX: usize = 18;
/// The lockers at one keeper, or at one custodian: half of the keys that a peer can announce.
pub const LOCKERS_MAX: usize = 128;
/// What a keeper gives to the strangers behind one public prefix for nothing but promises.
pub const GIFT_BYTES_MAX: u64 = 1 << 30;

/// The files of a site. Each edge has their paths in memory.
pub const SITE_FILES_MAX: usize = 100_000;
/// The trees that list them. The head names each.
pub const SITE_TREES_MAX: usize = 64;
/// The edges of a site. The hash table has 20 records for a key, and a reader's page asks them all.
pub const EDGES_MAX: usize = 16;
/// The sites that a device publishes, those that it serves, and those that it has opened. With its
/// lockers, the first two fit the keys that a peer can announce.
pub const SITES_MAX: usize = 48;

/// The holders of a round. Each makes a mask for each other.
pub const HOLDERS_MAX: usize = 100;
