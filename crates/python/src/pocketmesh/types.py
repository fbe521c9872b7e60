"""The API types. Generated from `openapi.json`, which explains them."""

from __future__ import annotations

from typing import Any, Literal, NotRequired, TypeAlias, TypedDict


class AskUpdate1(TypedDict):
    place: int
    type: Literal["queued"]


class AskUpdate2(TypedDict):
    line: str
    type: Literal["token"]


Assurance: TypeAlias = Literal["unchecked", "signed", "trusted", "checked"]


Attached: TypeAlias = str


AttemptState: TypeAlias = Literal["running", "succeeded", "failed"] | Literal["lost"]


Auditors: TypeAlias = Literal["own", "mesh", "auto"]


class BatchFile(TypedDict):
    bytes: int
    created_at: int
    filename: str
    id: str
    object: str
    purpose: str
    status: str


class BatchFileList(TypedDict):
    data: list[BatchFile]
    has_more: bool
    object: str


BatchStatus: TypeAlias = Literal["in_progress", "completed", "expired", "cancelled", "failed"]


class Bootstrap(TypedDict):
    addresses: list[str]


class Cause(TypedDict):
    code: str
    offers: int
    remedy: str
    text: str


class ChainStatus(TypedDict):
    block: int | None
    chain_id: int | None
    deposited: str | None
    problem: str | None
    vault: str | None
    vouchers: int


class ChangeSetting(TypedDict):
    key: str
    value: NotRequired[str | None]


class CheckStorage(TypedDict):
    all: NotRequired[bool]
    challenge: NotRequired[bool]
    replace: NotRequired[bool]


class CheckedPrograms(TypedDict):
    compiled: bool


Code: TypeAlias = Literal[
    "invalid",
    "bad_program",
    "unknown_import",
    "empty_input",
    "empty_range",
    "context_length_exceeded",
    "unauthorized",
    "forbidden",
    "media_type",
    "not_found",
    "ambiguous",
    "not_finished",
    "no_result",
    "too_large",
    "quota",
    "unreachable",
    "retracted",
    "timeout",
    "busy",
    "internal",
    "unknown",
]


class CollectBlobs(TypedDict):
    check: NotRequired[bool]


CompareSnapshots = TypedDict(
    "CompareSnapshots", {"after": NotRequired[str], "from": str, "to": str}
)


class CompletionDetails(TypedDict):
    reasoning_tokens: int


CompletionWindow: TypeAlias = Literal["24h"]


class Connect(TypedDict):
    address: str


Country: TypeAlias = str


Credits: TypeAlias = str


class DeletedFile(TypedDict):
    deleted: bool
    id: str
    object: str


Direction: TypeAlias = Literal["inbound", "outbound"]


Domain: TypeAlias = str


class EdgePrices(TypedDict):
    fee: int
    rent: int


EdgeState: TypeAlias = Literal["fetching", "failing"] | Literal["unasked"] | Literal["serving"]


Effort: TypeAlias = Literal["none", "minimal", "low", "medium", "high"]


Encoding: TypeAlias = Literal["float", "base64"]


Endpoint: TypeAlias = Literal["/v1/chat/completions", "/v1/embeddings"]


class Estimate(TypedDict):
    fleet_ms: int | None
    here_ms: int
    mesh_ms: int | None
    runs: int
    strangers_ms: int
    task_us: int


Exclusion: TypeAlias = Literal[
    "uninvited", "forged", "expired", "used_up", "withdrawn", "removed", "full"
]


class Exit1(TypedDict):
    Code: int


Exit: TypeAlias = Exit1 | Literal["Trap"] | Literal["OutOfFuel"] | Literal["OutputLimit"]


class Exported2(TypedDict):
    papers: list[int]


class Failure(TypedDict):
    code: Code
    message: str


class FetchTerms(TypedDict):
    invitation: str


class FetchUpdate3(TypedDict):
    failed: Failure


class Figure(TypedDict):
    high: float
    low: float
    of: str
    statistic: str
    value: float


OwnerItem: TypeAlias = int


class FileAttributes(TypedDict):
    extended: NotRequired[dict[str, str]]
    link: NotRequired[str | None]
    owner: tuple[OwnerItem, OwnerItem]


class FileForm(TypedDict):
    file: bytes
    purpose: Literal["batch"]


class Finding(TypedDict):
    code: str
    remedy: str
    text: str


FinishReason: TypeAlias = Literal["stop", "length", "tool_calls"]


class Join(TypedDict):
    code: str
    name: NotRequired[str | None]


class FleetChange1(TypedDict):
    join: Join


class FleetChange2(TypedDict):
    remove: str


FleetChange: TypeAlias = FleetChange1 | FleetChange2 | Literal["leave"]


FormatKind: TypeAlias = Literal["text", "json_object", "json_schema"]


class FriendUsage(TypedDict):
    requests: int
    tokens: int
    tokens_today: int
    who: str


Fuel: TypeAlias = int


class FunctionCall(TypedDict):
    arguments: str
    name: str


class Generation(TypedDict):
    pair_fuel: int
    thinks: bool
    token_memory: int


class Gives(TypedDict):
    cores: int
    is_free: bool
    services: list[str]


GrantState: TypeAlias = (
    Literal["active"] | Literal["awaits_confirmation"] | Literal["device_removed"]
)


Grid = TypedDict(
    "Grid",
    {
        "cells": str,
        "count": int,
        "counts": dict[str, int],
        "failed": int,
        "failed_cells": list[int],
        "first_index": int,
        "from": int,
        "tasks_per_cell": int,
    },
)


Hash: TypeAlias = str


HolderState: TypeAlias = (
    Literal["free", "busy"] | Literal["paused"] | Literal["away"] | Literal["refuted"]
)


class Range(TypedDict):
    end: int
    start: int


class Input1(TypedDict):
    range: Range


class InputItem2(TypedDict):
    call_id: NotRequired[str | None]
    output: str


class InputItem3(TypedDict):
    summary: list[Any]


class InputPart(TypedDict):
    end: int
    file: str
    line: NotRequired[int | None]
    start: int


class Invite(TypedDict):
    devices: NotRequired[int | None]
    is_new_person: NotRequired[bool | None]
    owner: NotRequired[str | None]
    replaces: NotRequired[str | None]
    valid_for_s: NotRequired[int | None]


class InviteDevice(TypedDict):
    name: NotRequired[str | None]


class JobCounts(TypedDict):
    active: int
    finished: int


JobData: TypeAlias = Literal["inputs"] | Literal["files"] | Literal["outputs"]


JobId: TypeAlias = Hash


class JobSpace(TypedDict):
    bytes: int
    job: JobId
    name: str


NonceItem: TypeAlias = int


JobState: TypeAlias = (
    Literal["running"]
    | Literal["waiting"]
    | Literal["reducing"]
    | Literal["complete"]
    | Literal["partial"]
    | Literal["failed"]
    | Literal["stopped"]
)


class KeepDisk(TypedDict):
    folder: str


KeeperState: TypeAlias = (
    Literal["whole", "leaving"]
    | Literal["unasked"]
    | Literal["behind"]
    | Literal["silent"]
    | Literal["damaged"]
)


class Limits(TypedDict):
    fuel: NotRequired[int | None]
    memory: NotRequired[int | None]
    output: NotRequired[int | None]
    wall_ms: NotRequired[int | None]


class LoanTerms(TypedDict):
    disk: int
    folders: list[str]
    gpu: bool
    labels: list[str]
    network: bool


LockerId: TypeAlias = Hash


class LoginLink(TypedDict):
    url: str
    valid_ms: int


class Logprob(TypedDict):
    bytes: list[int]
    logprob: float
    token: str


class Lookups(TypedDict):
    is_incomplete: NotRequired[bool]
    listed: NotRequired[dict[str, list[str]]]
    opened: NotRequired[list[str]]
    removed: NotRequired[list[str]]
    tested: NotRequired[list[str]]


class Measure(TypedDict):
    observations: int
    value: int


class Meeting(TypedDict):
    address: NotRequired[str | None]
    code: NotRequired[str | None]


class MemberNames(TypedDict):
    is_free: bool
    names: dict[str, str]
    removed: dict[str, str]


class MeshChange1(TypedDict):
    remove: str


class MeshChange2(TypedDict):
    disown: str


class MeshChange3(TypedDict):
    appoint: str


class MeshChange4(TypedDict):
    dismiss: str


class MeshChange5(TypedDict):
    withdraw: str


class MeshChange6(TypedDict):
    admit: str


MeshChange: TypeAlias = (
    MeshChange1 | MeshChange2 | MeshChange3 | MeshChange4 | MeshChange5 | MeshChange6
)


class MeshReply(TypedDict):
    code: str | None


MeshRole: TypeAlias = Literal["member"] | Literal["deputy"] | Literal["founder"]


class MeshSize(TypedDict):
    cores: int
    devices: int
    is_estimate: bool


Mode: TypeAlias = Literal["always", "auto", "never", "finish"]


ModelKind: TypeAlias = Literal["embed", "generate", "classify", "rerank"]


class NamedSchema(TypedDict):
    schema: dict[str, Any]


Nat: TypeAlias = Literal["unknown", "open", "firewall", "cone", "symmetric"]


class NativeNeeds(TypedDict):
    commands: NotRequired[list[str]]
    cores: NotRequired[int | None]
    gpus: NotRequired[int | None]
    labels: NotRequired[list[str]]
    memory: NotRequired[int | None]


NetworkKind: TypeAlias = Literal["home", "mobile", "business", "hosting"]


class NewStorage(TypedDict):
    words: str


OfferId: TypeAlias = Hash


class OfferRow(TypedDict):
    attempt: int
    bids: int
    leases: int
    waited_ms: int


class Offers(TypedDict):
    bid: int
    heard: int
    not_bid: dict[str, int]
    won: int


class OpenS3(TypedDict):
    port: NotRequired[int | None]


class OutputLink(TypedDict):
    path: str
    target: str


class OutputPiece(TypedDict):
    bytes: Attached
    is_stderr: bool
    offset: int


class OwnShare(TypedDict):
    audience: str
    daily_limit: int | None
    failure: str | None
    max_tokens: int | None
    name: str
    parallel: int | None
    price: int
    requests: int
    server: str | None
    tokens: int
    usage: list[FriendUsage]


class PackedFile(TypedDict):
    len: int
    name: str


class Passage1(TypedDict):
    text: str


Passage: TypeAlias = str | Passage1


PeerId: TypeAlias = str


PerGib: TypeAlias = int


class Ping(TypedDict):
    peer: PeerId


class Place(TypedDict):
    country: Country | None
    network: NetworkKind | None


class Policy1(TypedDict):
    Replicas: int


class Pong(TypedDict):
    peer: PeerId
    rtt_ms: float


class PreferModel(TypedDict):
    name: str


Price: TypeAlias = int


class ProblemDetail(TypedDict):
    code: Code
    message: str
    param: str | None
    type: str


ProfileId: TypeAlias = Hash


class Project(TypedDict):
    long_tasks: NotRequired[bool]
    project: PeerId
    share: int


class Provide(TypedDict):
    active: bool
    cores: int
    floor_per_gib: PerGib
    memory: int
    price: Price
    reason: str
    running: int
    unpaid: str


class Refused(TypedDict):
    reason: str
    to: str


class ProxyEvent2(TypedDict):
    refused: Refused


class ProxyPort(TypedDict):
    exit: PeerId
    log_days: int
    only: list[Domain] | None
    password: str | None
    place: Place
    port: int
    price: PerGib


class PruneSnapshots(TypedDict):
    keep: str
    series: str


class PythonEnvironment(TypedDict):
    requirements: NotRequired[list[str]]
    version: str


class PythonRuntime(TypedDict):
    modules: list[str]
    packages: dict[str, str]
    version: str


class Quantity(TypedDict):
    amount: float
    unit: str


class Ranked(TypedDict):
    document: NotRequired[Passage | None]
    index: int
    logit: float
    relevance_score: float
    truncated: bool


class Reasoning(TypedDict):
    effort: NotRequired[Effort | None]


class RefutedClaim(TypedDict):
    peer: PeerId
    proof: str | None
    task: int


Regime: TypeAlias = Literal["unknown", "small", "middle", "big"]


class Relayed(TypedDict):
    accepted: int
    by_us: int
    for_us: int
    streams: int


class RemoveModel(TypedDict):
    name: str


class RemovedDevice(TypedDict):
    heir: PeerId | None
    name: str
    owner_id: str
    peer: PeerId


class Reputation(TypedDict):
    accepted: int
    claimed: int
    contested: int
    convicted: int
    delivers: float
    failed: int
    late: int
    peer: PeerId
    proofs: list[str]
    refuted: int
    seconds: float | None
    sent_bytes: int
    served: int
    turned_away: bool
    windows_final: int
    windows_voided: int


class RequestCounts(TypedDict):
    completed: int
    failed: int
    total: int


Requirements: TypeAlias = str


class ResponseEvent(TypedDict):
    sequence_number: int
    type: str


class ResponseFormat(TypedDict):
    json_schema: NotRequired[NamedSchema | None]
    schema: NotRequired[dict[str, Any] | None]
    type: FormatKind


class RestoreSite(TypedDict):
    label: str
    words: str


class ResultRow(TypedDict):
    is_final: bool
    task: int
    workers: list[PeerId]


ResultScope: TypeAlias = Literal["final", "provisional", "so-far"]


class ResumeJob(TypedDict):
    budget: NotRequired[Credits | None]


class Retracted(TypedDict):
    handed_out: int
    handed_out_tasks: list[int]
    results: int
    tasks: list[int]


Rho: TypeAlias = int


Role: TypeAlias = Literal["system", "user", "assistant", "tool"]


class RuleCheck(TypedDict):
    blocks: bool
    now: str | None
    rule: str
    setting: str


class RunProxy(TypedDict):
    forward: NotRequired[str | None]
    password: NotRequired[bool]
    port: NotRequired[int]
    require: NotRequired[Requirements]
    to: NotRequired[Domain | None]
    via: NotRequired[PeerId | None]


class S3Settings(TypedDict):
    access_key: str
    endpoint: str
    secret_key: str


SafetyState: TypeAlias = Literal["safe", "empty", "pending", "at_risk", "failing"]


Scope: TypeAlias = Literal["internet", "local_network", "machine"]


SeatVerdict: TypeAlias = Literal["running", "left", "pending", "agreed", "refuted", "void"]


Secret: TypeAlias = Hash


class Seen1(TypedDict):
    link: str


class Stamp(TypedDict):
    len: int
    modified_ns: int


class Seen3(TypedDict):
    stamp: Stamp


ServerRoute: TypeAlias = (
    Literal["chat", "completions", "responses", "ollama_chat", "ollama_generate"]
    | Literal["messages"]
)


Service: TypeAlias = Literal["relay", "storage", "edge", "site-rent", "exit", "study", "model"]


class ServiceProblem(TypedDict):
    finding: Finding
    is_failure: bool
    service: str


class SetMode(TypedDict):
    duration_ms: NotRequired[int | None]
    mode: Mode


class Setting(TypedDict):
    default: str | None
    example: str
    help: str
    key: str
    value: str | None


class SiteEdge(TypedDict):
    left: int
    near_url: str
    peer: PeerId
    prices: EdgePrices | None
    reason: str | None
    state: EdgeState
    url: str


class SiteFiles(TypedDict):
    front: str | None
    paths: list[str]


SiteName: TypeAlias = str


class SitePatterns(TypedDict):
    exclude: list[str]
    include: list[str]


SnapshotChange: TypeAlias = (
    Literal["added", "removed"] | Literal["changed"] | Literal["metadata"] | Literal["unread"]
)


class SnapshotSource(TypedDict):
    path: str
    source: str


Software: TypeAlias = Literal["conda_environment", "virtual_environment", "r_library"]


class Spending(TypedDict):
    budget: Credits | None
    expected: Credits | None
    levels: Credits
    max_price: Price
    may_follow: Credits | None
    owed: Credits
    paid: Credits
    per_gib: PerGib
    per_result: Credits | None


class Split1(TypedDict):
    lines: int


class Split2(TypedDict):
    bytes: int


class Split3(TypedDict):
    records: int


class Split4(TypedDict):
    raw_lines: int


class Split5(TypedDict):
    block: int


class Split6(TypedDict):
    files: int


class Split7(TypedDict):
    tar: int


Split: TypeAlias = Split1 | Split2 | Literal["file"] | Split3 | Split4 | Split5 | Split6 | Split7


class Step(TypedDict):
    count: int
    earlier_ran_once: NotRequired[int]
    earlier_risk: NotRequired[float | None]


class StopModel(TypedDict):
    name: NotRequired[str | None]


class StopProxy(TypedDict):
    port: int


class Storage(TypedDict):
    jobs: list[JobSpace]
    needed: int
    quota: int
    used: int


ModifiedItem: TypeAlias = int


PositionItem: TypeAlias = int


class StreamOptions(TypedDict):
    include_usage: NotRequired[bool]


StudyId: TypeAlias = Hash


class StudyRound(TypedDict):
    failure: str | None
    holders: int
    score: float | None
    units: float


StudyState: TypeAlias = Literal["running", "over"] | Literal["open"] | Literal["spent"]


class Target(TypedDict):
    by: NotRequired[Auditors]
    error_ppb: NotRequired[int]
    saboteurs_ppm: NotRequired[int]


class TaskLimits(TypedDict):
    fuel: Fuel
    memory: int
    output: int
    wall_ms: int


TaskStage: TypeAlias = (
    Literal["final"]
    | Literal["waiting"]
    | Literal["running"]
    | Literal["claimed"]
    | Literal["held"]
    | Literal["audited"]
    | Literal["void"]
)


TaskState: TypeAlias = Literal["final", "held", "failed", "missing"]


TaskStream: TypeAlias = Literal["stdout"] | Literal["input"] | Literal["stderr"]


class TemplateArguments(TypedDict):
    enable_thinking: NotRequired[bool | None]


class TextLogprobs(TypedDict):
    token_logprobs: list[float]
    tokens: list[str]
    top_logprobs: list[dict[str, float]]


class TextOptions(TypedDict):
    format: NotRequired[ResponseFormat | None]


Texts: TypeAlias = str | list[str]


class TokenLogprob(TypedDict):
    bytes: list[int]
    logprob: float
    token: str
    top_logprobs: list[Logprob]


ToolChoice: TypeAlias = Any


ToolKind: TypeAlias = Literal["function"]


TransferWait: TypeAlias = Literal["offline", "relay_limit", "own_limit", "own_line", "silent_peer"]


class TrustedDevice(TypedDict):
    is_connected: bool
    name: str
    peer: PeerId
    slots: int | None
    suspended: Finding | None


class Unchecked(TypedDict):
    is_suspended: bool
    name: str
    peer: PeerId
    results: int


Unit: TypeAlias = Literal["bytes", "byte_hours", "milliseconds", "rounds", "tokens"]


UnixTime: TypeAlias = int


class Usage(TypedDict):
    completion_tokens: int
    completion_tokens_details: NotRequired[CompletionDetails | None]
    prompt_tokens: int
    total_tokens: int


Vector: TypeAlias = list[float] | str


class Verification1(TypedDict):
    audits: Target


class Verification2(TypedDict):
    replicas: int


Verification: TypeAlias = Verification1 | Verification2


class Via1(TypedDict):
    how: Literal["bootstrap"]


Via2 = TypedDict("Via2", {"from": PeerId | None, "how": Literal["kademlia"]})


class Via3(TypedDict):
    how: Literal["mdns"]


class Via4(TypedDict):
    how: Literal["inbound"]


class Via5(TypedDict):
    how: Literal["saved"]


class Via6(TypedDict):
    how: Literal["manual"]


Via: TypeAlias = Via1 | Via2 | Via3 | Via4 | Via5 | Via6


class Work(TypedDict):
    accepted: int
    executed: int
    voided: int
    waited: int


WorkerState: TypeAlias = Literal["active", "finished", "gone", "caught"]


class WorkingFolder(TypedDict):
    first_epoch: NotRequired[UnixTime | None]
    left_out: NotRequired[list[str]]
    returns: NotRequired[list[str]]
    rows: NotRequired[bool]


class Account(TypedDict):
    done_by_us: Credits
    done_for_us: Credits
    owed_by_us: Credits
    owes_us: Credits
    peer: PeerId
    reserved_by_us: Credits
    reserved_for_it: Credits
    settled: Credits


class ArrangeStorage(TypedDict):
    chosen: NotRequired[list[PeerId] | None]
    custodian: NotRequired[PeerId | None]


class AskShared(TypedDict):
    defaults: NotRequired[str | None]
    first: NotRequired[int]
    fleet_only: NotRequired[bool | None]
    job: JobId
    lines: list[str]
    model: Hash
    route: NotRequired[ServerRoute | None]
    stream: NotRequired[bool]


class AskUpdate4(TypedDict):
    error: Failure
    type: Literal["failed"]


class Balance(TypedDict):
    owed_by_us: Credits
    owed_to_us: Credits
    time: UnixTime


class Basis(TypedDict):
    answered_by: list[str]
    answers: int
    assurance: Assurance
    checked_by: list[str]
    cost: Credits
    outvoted: list[str]
    summary: str
    unchecked: int


class BatchErrors(TypedDict):
    data: list[Failure]


class BidRow(TypedDict):
    lease_price: Price | None
    outcome: Finding
    peer: PeerId
    price: Price | None


BlobId: TypeAlias = Hash


class Borrower(TypedDict):
    is_connected: bool
    kept_bytes: int
    lent_seconds: int
    loan: LoanTerms | None
    name: str
    peer: PeerId


class BuiltinProgram(TypedDict):
    id: BlobId
    len: int
    name: str
    python: NotRequired[PythonRuntime | None]
    summary: str


CheckedBy: TypeAlias = Literal["replicas"] | Regime


class Checks(TypedDict):
    agreed: int
    by: PeerId | None
    differed: int


class ChooseShared(TypedDict):
    holders: list[PeerId]
    id: Hash
    price_max: NotRequired[int | None]


class CollectedBlobs(TypedDict):
    blobs: int
    bytes: int
    damaged: list[BlobId]
    good: int
    partial: int


class Compiling(TypedDict):
    percent: int
    program: BlobId


class Configuration(TypedDict):
    needs_restart: list[str]
    settings: list[Setting]


class Connected(TypedDict):
    peer: PeerId


class Cost(TypedDict):
    all_per_result: float
    alone_ms: NotRequired[int | None]
    audits: int
    checks: int
    claims: list[RefutedClaim]
    executions: int
    own_runs: int
    paid: int
    paid_per_result: float
    ran_once: NotRequired[int | None]
    refuted: int
    reopened: int
    saboteurs_seen: float
    since_restart: bool
    windows_final: int
    windows_voided: int
    workers: int


class DataUse(TypedDict):
    answers: int
    epsilon: float | None
    last: UnixTime
    name: str
    numbers: int
    researcher: PeerId
    study: StudyId


class Earned(TypedDict):
    day: UnixTime
    earned: Credits
    gave: Quantity
    service: Service | None


class EdgeCertificate(TypedDict):
    expires: UnixTime | None
    name: str


class Embedding(TypedDict):
    embedding: Vector
    index: int
    object: str
    truncated: bool


class Engagement(TypedDict):
    client: PeerId
    since: UnixTime
    what: str


class ExitStatus(TypedDict):
    domains: list[Domain]
    exposed: dict[str, int]
    friends: list[PeerId]
    is_on: bool


class ExportedBlock(TypedDict):
    hash: Hash
    len: int
    pack: NotRequired[int | None]


class Factors(TypedDict):
    bandwidth: Measure | None
    place: Place
    speed: Measure | None
    uptime: Measure | None


class FailedTask(TypedDict):
    device: NotRequired[str | None]
    exit: str
    index: int
    input: NotRequired[InputPart | None]
    stderr: str


FetchBlob = TypedDict("FetchBlob", {"from": NotRequired[list[PeerId]]})


class FleetCode(TypedDict):
    code: str
    expires: UnixTime


class FleetMember(TypedDict):
    is_connected: bool
    is_here: bool
    is_owner: bool
    is_removed: bool
    name: str
    peer: PeerId


class ForgetShared(TypedDict):
    id: Hash


class Function(TypedDict):
    description: NotRequired[str | None]
    name: NotRequired[str]
    parameters: NotRequired[dict[str, Any] | None]
    type: NotRequired[ToolKind | None]


class GetStored(TypedDict):
    at: NotRequired[UnixTime | None]
    etag: NotRequired[str | None]
    offset: NotRequired[int]
    path: str
    snapshot: NotRequired[str | None]


class Gift(TypedDict):
    amount: Credits
    core_hours: float
    peer: PeerId


class Gifts(TypedDict):
    given: list[Gift]
    received: list[Gift]


class Grant(TypedDict):
    is_in_table: bool
    may: str
    peer: PeerId | None
    revoke: str
    revoke_setting: ChangeSetting | None
    service: str
    who: str


class GrantKey(TypedDict):
    kind: str
    peer: PeerId
    subject: NotRequired[str]


class HeardAuction(TypedDict):
    job: JobId
    lease_price: Price | None
    max_price: Price
    offer: OfferId
    outcome: Finding
    price: Price | None
    program: BlobId
    requester: PeerId
    tasks: int
    time: UnixTime


class HeldAuction(TypedDict):
    bids: list[BidRow]
    job: JobId
    max_price: Price
    offer: OfferId
    open: bool
    seats: int
    tasks: int
    time: UnixTime


class HeldBlob(TypedDict):
    held: int
    id: BlobId
    kept: bool
    len: int
    pinned: bool
    role: NotRequired[str | None]


class HostedSite(TypedDict):
    bytes: int
    domains: list[Domain]
    hits: int
    is_hired: bool
    last_paid: UnixTime | None
    name: SiteName
    obstacle: str | None
    prices: EdgePrices | None
    published: UnixTime | None
    sent: int
    url: str


class InitStorage(TypedDict):
    chosen: NotRequired[list[PeerId]]


class InputFile(TypedDict):
    blob: BlobId
    len: int
    path: str


class InputItem1(TypedDict):
    content: str
    role: Role


InputItem: TypeAlias = InputItem1 | FunctionCall | InputItem2 | InputItem3


class Invited(TypedDict):
    devices: int
    expires: UnixTime
    owner: str


class JobEvent(TypedDict):
    text: str
    time: UnixTime


class JobOptions(TypedDict):
    agreed: NotRequired[bool]
    budget: NotRequired[Credits | None]
    fleet_only: NotRequired[bool]
    max_price: NotRequired[Price | None]
    mesh: NotRequired[bool]


class JobPrograms(TypedDict):
    check: NotRequired[BlobId | None]
    limits: NotRequired[Limits]
    program: BlobId
    reduce: NotRequired[BlobId | None]


class JobTransfer(TypedDict):
    bytes_done: int
    bytes_per_s: int
    bytes_total: int
    left_ms: int | None
    of: JobData
    wait: TransferWait | None


class Keeper(TypedDict):
    confirmed: UnixTime | None
    held: int
    lacking: int
    peer: PeerId
    price: int
    reason: str | None
    room: int
    state: KeeperState


class Lender(TypedDict):
    cores: int
    is_connected: bool
    is_trusted: bool
    labels: list[str]
    lent_seconds: int
    memory: int
    name: str
    peer: PeerId


class LentTime(TypedDict):
    core_hours: float
    peer: PeerId


class ListStored(TypedDict):
    after: NotRequired[str]
    at: NotRequired[UnixTime | None]
    prefix: NotRequired[str]
    recursive: NotRequired[bool]
    snapshot: NotRequired[str | None]
    stored_only: NotRequired[bool]
    versions: NotRequired[bool]
    with_former: NotRequired[bool]


class LockerHealth(TypedDict):
    confirmed: UnixTime | None
    kept_until: UnixTime | None
    needed: int
    places: int
    whole: int


class LogIn(TypedDict):
    code: Secret


class LoggedIn(TypedDict):
    token: Secret


class Logprobs(TypedDict):
    content: list[TokenLogprob]


class Market(TypedDict):
    heard: list[HeardAuction]
    held: list[HeldAuction]


class MeshMember(TypedDict):
    clock_ahead_ms: int | None
    gives: Gives | None
    is_connected: bool
    is_deputy: bool
    is_founder: bool
    is_here: bool
    is_reachable: bool
    is_unreached: bool
    last_seen: UnixTime | None
    name: str | None
    owner: str | None
    owner_id: str | None
    peer: PeerId
    version: str | None


class ModelDescription(TypedDict):
    architecture: str
    context: int
    dimensions: int
    generation: NotRequired[Generation | None]
    kind: ModelKind
    licence: NotRequired[str | None]
    parameters: int
    revision: NotRequired[str | None]
    working_memory: int


class ModelHolder(TypedDict):
    is_chosen: bool
    name: str
    peer: PeerId
    price: int
    state: HolderState


class NamedDevice(TypedDict):
    name: str
    peer: PeerId


class NativeDevice(TypedDict):
    allows_us: bool
    is_allowed: bool
    name: str
    peer: PeerId
    slots: int


class NativeStatus(TypedDict):
    devices: list[NativeDevice]
    is_root: bool
    lenders: list[Lender]
    lent_slots: int
    slots: int


class Neighbours(TypedDict):
    code: str
    peers: list[PeerId]
    remedy: str
    text: str


class OpenedSite(TypedDict):
    liars: list[PeerId]
    name: SiteName
    url: str


class Origin(TypedDict):
    blob: BlobId
    inode: NotRequired[int | None]
    path: str
    place: str


class Output(TypedDict):
    id: BlobId
    len: int


class OutputFile(TypedDict):
    blob: BlobId
    is_added: NotRequired[bool]
    len: int
    mode: NotRequired[int | None]
    modified_ns: NotRequired[int | None]
    path: str


class PaymentSum(TypedDict):
    amount: Credits
    earned: bool
    job: JobId | None
    peer: PeerId
    service: Service | None
    tasks: int
    time: UnixTime


class Peer(TypedDict):
    address: str
    agent: str | None
    direction: Direction
    factors: Factors
    peer: PeerId
    premium: int
    rtt_ms: float | None
    since: UnixTime
    via: Via


class PeerBytes(TypedDict):
    bytes: int
    peer: PeerId


class Policy2(TypedDict):
    Audited: Target


Policy: TypeAlias = Policy1 | Policy2


class Problem(TypedDict):
    error: ProblemDetail


class Promise(TypedDict):
    answer_risk: NotRequired[float | None]
    auditors: Auditors | None
    audits: int
    by_check: bool
    clique_error: float | None
    error: float | None
    executions: float
    merged: bool
    on_trust: NotRequired[bool]
    regime: CheckedBy
    saboteurs: float
    window: int


class ProofFile(TypedDict):
    job: str
    len: int
    name: str
    time: UnixTime
    worker: PeerId


class ProxyEvent1(TypedDict):
    listening: ProxyPort


ProxyEvent: TypeAlias = ProxyEvent1 | ProxyEvent2 | Literal["quiet"]


class PublishSite(TypedDict):
    chosen: NotRequired[list[PeerId] | None]
    domains: NotRequired[list[Domain] | None]
    edges: NotRequired[int | None]
    fresh: NotRequired[bool | None]
    label: str
    patterns: NotRequired[SitePatterns | None]
    require: NotRequired[Requirements | None]
    spa: NotRequired[bool | None]
    trees: list[Output]


class Purchase(TypedDict):
    is_from_receipt: bool
    quantity: Quantity
    service: Service | None


class Quote(TypedDict):
    ask_above: Credits | None
    ceiling: Credits
    fleet_only: bool
    lacks_mesh: bool
    max_price: Price
    promise: Promise
    starts_here: bool
    tasks: int
    trusted_only: bool


class Reach(TypedDict):
    advertised: list[str]
    is_behind_two_routers: bool
    is_relay: bool
    is_tested: bool
    nat: Nat
    relayed: Relayed
    relays: list[PeerId]
    warning: Finding | None


class ReadStored(TypedDict):
    files: list[GetStored]
    offset: NotRequired[int]


class RecentPayments(TypedDict):
    balances: list[Balance]
    items: list[PaymentSum]


class Reduce(TypedDict):
    args: NotRequired[list[str]]
    fan_in: NotRequired[int | None]
    partial: NotRequired[bool]
    program: BlobId


class Rental(TypedDict):
    client: PeerId
    is_released: bool
    is_welcome: bool
    kept_until: UnixTime | None
    locker: LockerId
    price: int
    used: int


class RerankRequest(TypedDict):
    documents: list[Passage]
    model: NotRequired[str | None]
    pocketmesh: NotRequired[JobOptions | None]
    query: str
    return_documents: NotRequired[bool | None]
    top_n: NotRequired[int | None]


class RerunJob(TypedDict):
    budget: NotRequired[Credits | None]
    changed: NotRequired[bool]
    check_trusted: NotRequired[bool | None]
    env: NotRequired[list[tuple[str, str]]]
    exclude: NotRequired[list[str]]
    failed: NotRequired[bool]
    fan_in: NotRequired[int | None]
    files: NotRequired[list[InputFile]]
    fleet_only: NotRequired[bool | None]
    limits: NotRequired[Limits]
    needs: NotRequired[NativeNeeds]
    origins: NotRequired[list[Origin]]
    program: NotRequired[BlobId | None]
    retries: NotRequired[int | None]
    trusted_only: NotRequired[bool | None]


ResponseInput: TypeAlias = str | list[InputItem]


class ResponseRequest(TypedDict):
    chat_template_kwargs: NotRequired[TemplateArguments | None]
    input: ResponseInput
    instructions: NotRequired[str | None]
    max_output_tokens: NotRequired[int | None]
    min_p: NotRequired[float | None]
    model: NotRequired[str | None]
    pocketmesh: NotRequired[JobOptions | None]
    previous_response_id: NotRequired[str | None]
    reasoning: NotRequired[Reasoning | None]
    reasoning_effort: NotRequired[Effort | None]
    seed: NotRequired[int | None]
    stream: NotRequired[bool | None]
    temperature: NotRequired[float | None]
    text: NotRequired[TextOptions | None]
    think: NotRequired[bool | None]
    tool_choice: NotRequired[ToolChoice | None]
    tools: NotRequired[list[Function] | None]
    top_k: NotRequired[int | None]
    top_p: NotRequired[float | None]


class RestoreStorage(TypedDict):
    at: NotRequired[UnixTime | None]
    read_only: NotRequired[bool]
    words: str


class Rules(TypedDict):
    checks: list[RuleCheck]
    config_error: str | None
    mode: Mode
    needs_restart: list[str]
    offline: bool
    paused: Finding | None
    traffic_today: int
    until: UnixTime | None


class Safety(TypedDict):
    locker: LockerId
    state: SafetyState
    text: str


class SeatRow(TypedDict):
    assigned: UnixTime | None
    audit: bool
    claimed: UnixTime | None
    committed: UnixTime | None
    digest: Hash | None
    verdict: SeatVerdict
    worker: PeerId


class Content(TypedDict):
    blob: BlobId
    len: int


class Seen2(TypedDict):
    content: Content


Seen: TypeAlias = Literal["folder"] | Seen1 | Seen2 | Seen3


class Sent(TypedDict):
    alias: NotRequired[str | None]
    bytes: NotRequired[int]
    list: NotRequired[Output]
    on_demand: NotRequired[str | None]
    paths: NotRequired[list[str]]
    platform: NotRequired[str | None]
    software: NotRequired[Software | None]


class ServiceTurnover(TypedDict):
    bought: int
    earned: Credits
    service: Service
    sold: int
    spent: Credits
    unit: Unit


class SharedModel(TypedDict):
    abilities: list[str]
    context: int
    dimensions: int
    file: Output | None
    holders: list[ModelHolder]
    id: Hash
    is_chosen: bool
    is_default: bool
    kind: ModelKind
    name: str
    routes: list[str]


class Snapshot(TypedDict):
    added: int
    bytes: int
    device: PeerId
    files: int
    hold: str | None
    id: str
    is_damaged: bool
    is_kept: bool
    is_pending: bool
    keep: str
    order: int
    path: str
    pruned: NotRequired[UnixTime | None]
    replaced: int
    series: str
    source: str
    time: UnixTime
    unread: int
    vanished: int


class Source(TypedDict):
    blob: BlobId
    files: NotRequired[list[PackedFile]]
    len: int
    name: str


class Start1(TypedDict):
    not_agreed: Quote


class StorageRetention(TypedDict):
    complete_since: NotRequired[UnixTime | None]
    days: int


class StoredFile(TypedDict):
    attributes: NotRequired[FileAttributes | None]
    etag: str
    is_lost: bool
    is_only_backed_up: NotRequired[bool]
    len: int
    mode: int | None
    modified: tuple[int, ModifiedItem] | None
    path: str
    position: NotRequired[tuple[PositionItem, PositionItem] | None]
    problem: NotRequired[str | None]
    removed: UnixTime | None
    source: str | None
    stored: UnixTime | None


class StudyReport(TypedDict):
    baseline: float | None
    cells: list[Figure]
    converged: bool | None
    cost: int
    delta: float
    epsilon: float | None
    rounds: list[StudyRound]
    score: str
    spread: list[Figure]
    table: list[Figure]
    warnings: list[str]


class Submitted(TypedDict):
    id: JobId
    notes: NotRequired[list[str]]
    promise: Promise
    spending: Spending
    tasks: int


class Support(TypedDict):
    findings: list[Finding]
    gifts: Gifts
    projects: list[Project]


class TaskFiles(TypedDict):
    added_folders: NotRequired[list[str]]
    files: list[OutputFile]
    folders: NotRequired[list[str]]
    index: int
    links: NotRequired[list[OutputLink]]
    lookups: NotRequired[Lookups | None]
    modes: NotRequired[dict[str, int]]
    removed: NotRequired[dict[str, Seen]]
    returned: NotRequired[list[str]]


class TaskResult(TypedDict):
    exit_code: NotRequired[int | None]
    index: int
    input: NotRequired[InputPart | None]
    state: TaskState
    stdout: int
    trusted: NotRequired[PeerId | None]


class TaskSeats(TypedDict):
    digest: Hash | None
    seats: list[SeatRow]
    stage: TaskStage


class TextChoice(TypedDict):
    finish_reason: FinishReason | None
    index: int
    logprobs: TextLogprobs | None
    text: str


class TextRequest(TypedDict):
    chat_template_kwargs: NotRequired[TemplateArguments | None]
    frequency_penalty: NotRequired[float | None]
    logprobs: NotRequired[int | None]
    max_tokens: NotRequired[int | None]
    min_p: NotRequired[float | None]
    model: str
    pocketmesh: NotRequired[JobOptions | None]
    presence_penalty: NotRequired[float | None]
    prompt: Texts
    reasoning: NotRequired[Reasoning | None]
    reasoning_effort: NotRequired[Effort | None]
    seed: NotRequired[int | None]
    stop: NotRequired[Texts | None]
    stream: NotRequired[bool | None]
    stream_options: NotRequired[StreamOptions | None]
    temperature: NotRequired[float | None]
    think: NotRequired[bool | None]
    top_k: NotRequired[int | None]
    top_p: NotRequired[float | None]


class Tool(TypedDict):
    function: NotRequired[Function | None]


class ToolCall(TypedDict):
    function: FunctionCall
    id: str
    index: NotRequired[int | None]
    type: ToolKind


class Transfer(TypedDict):
    bytes_done: int
    bytes_per_s: int
    bytes_total: int
    left_ms: int | None
    wait: TransferWait | None


class Trial(TypedDict):
    cost: Credits
    failed: NotRequired[FailedTask | None]
    task_ms: int


class TrustStatus(TypedDict):
    borrowers: list[Borrower]
    cannot_lend: str | None
    lenders: list[Lender]
    trusted: list[TrustedDevice]


class Update2(TypedDict):
    event: JobEvent


class Wallet(TypedDict):
    accounts: list[Account]
    owed_by_us: Credits
    owed_to_us: Credits
    peer: PeerId
    relayed: NotRequired[Relayed]
    remarks: list[JobEvent]
    services: list[ServiceTurnover]
    stopped: str | None


class WorkerRow(TypedDict):
    accepted: int
    done: int
    fees: Credits
    late: int
    note: str | None
    owed: Credits
    peer: PeerId
    price: Price
    running: int
    state: WorkerState
    voided: int


class AddModel(TypedDict):
    blob: BlobId
    description: ModelDescription
    name: str


class AskUpdate3(TypedDict):
    basis: Basis
    lines: list[str]
    type: Literal["answered"]


AskUpdate: TypeAlias = AskUpdate1 | AskUpdate2 | AskUpdate3 | AskUpdate4


class Backup(TypedDict):
    every_ms: int
    findings: list[Finding]
    is_at_risk: bool
    is_overdue: bool
    is_running: bool
    path: str
    paused_by: str | None
    snapshot: Snapshot | None
    source: str
    stored: UnixTime | None


class Baseline(TypedDict):
    previous: Snapshot | None
    writer: PeerId | None
    writer_since: UnixTime


class Blob(TypedDict):
    id: BlobId
    len: int


class Checked(TypedDict):
    cost: Credits
    promise: Promise
    receipts: BlobId | None
    summary: str
    workers: list[WorkerRow]


class CreateBatch(TypedDict):
    completion_window: CompletionWindow
    endpoint: Endpoint
    input_file_id: str
    metadata: NotRequired[dict[str, Any] | None]
    pocketmesh: NotRequired[JobOptions]


class DataSet(TypedDict):
    budget: float | None
    log: list[DataUse]
    name: str
    overlaps: list[str]
    path: str
    person: str | None
    spending_unknown: bool
    spent: float | None
    spent_rho: Rho | None


class Delta(TypedDict):
    content: str
    reasoning: NotRequired[str | None]
    reasoning_content: NotRequired[str | None]
    role: NotRequired[Role | None]
    tool_calls: NotRequired[list[ToolCall] | None]


class DeltaChoice(TypedDict):
    delta: Delta
    finish_reason: FinishReason | None
    index: int
    logprobs: NotRequired[Logprobs | None]


class DeviceGrant(TypedDict):
    earlier_device: str | None
    key: GrantKey
    may: str
    name: str
    state: GrantState


class Earnings(TypedDict):
    advice: Finding
    buys: list[Purchase]
    covered: Credits
    credit: Credits
    days: list[Earned]
    donated: Credits
    earlier: Credits
    gifts: Gifts
    lent: list[LentTime]
    precedence: Quantity | None
    total: Credits


class EdgeStatus(TypedDict):
    certificates: list[EdgeCertificate]
    denied: list[str]
    findings: list[Finding]
    is_on: bool
    listens: str | None
    sites: list[HostedSite]
    space: int
    used: int


class EmbeddingRequest(TypedDict):
    dimensions: NotRequired[int | None]
    encoding_format: NotRequired[Encoding | None]
    input: Texts
    model: str
    pocketmesh: NotRequired[JobOptions]


class Explanation(TypedDict):
    message: str
    neighbours: list[Neighbours]
    waits_for: Finding | None


class Exported1(TypedDict):
    block: ExportedBlock


Exported: TypeAlias = Exported1 | Exported2


class Progress(TypedDict):
    held: int
    len: int
    received: int
    transfer: Transfer


class FetchUpdate1(TypedDict):
    progress: Progress


Done = TypedDict("Done", {"blob": HeldBlob, "from": list[PeerBytes], "liars": list[PeerId]})


class FetchUpdate2(TypedDict):
    done: Done


FetchUpdate: TypeAlias = FetchUpdate1 | FetchUpdate2 | FetchUpdate3


class Fleet(TypedDict):
    expires: UnixTime | None
    members: list[FleetMember]


class GrantChange1(TypedDict):
    revoke: GrantKey


class GrantChange2(TypedDict):
    confirm: GrantKey


GrantChange: TypeAlias = GrantChange1 | GrantChange2


class HeldBlobs(TypedDict):
    blobs: list[HeldBlob]
    pinned: int
    quota: int
    sent: list[PeerBytes]
    used: int


class SplitModel(TypedDict):
    header: NotRequired[bool]
    sources: list[Source]
    split: Split


class Input2(TypedDict):
    split: SplitModel


Input: TypeAlias = Literal["none"] | Input1 | Input2


class JobSummary(TypedDict):
    alone_ms: NotRequired[int | None]
    created: UnixTime
    disk: int | None
    done: int
    ending: bool
    estimate: Estimate | None
    executions: int
    failed_tasks: int
    finished: UnixTime | None
    first_index: int
    held: int
    id: JobId
    message: str
    name: str
    native: NotRequired[bool]
    native_ms: NotRequired[int | None]
    owed: Credits
    own_runs: int
    paused: bool
    refused_for: NotRequired[str | None]
    regime: CheckedBy
    running: int
    state: JobState
    suspensions: NotRequired[list[Finding]]
    tasks: int
    transfer: NotRequired[JobTransfer | None]
    uploaded: NotRequired[int | None]
    voided: int
    waits_for: str | None
    warnings: NotRequired[list[Finding]]


class JoinedStudy(TypedDict):
    answers: int
    data: str
    id: StudyId
    name: str
    researcher: PeerId
    state: StudyState
    text: str
    transfer: NotRequired[Transfer | None]
    trouble: str | None


class Keeping(TypedDict):
    findings: list[Finding]
    folder: str
    friends: list[PeerId]
    rentals: list[Rental]
    space: int
    used: int


class Locker(TypedDict):
    bytes: int
    changed: UnixTime | None
    chosen: list[PeerId]
    custodian: PeerId
    files: int
    findings: list[Finding]
    health: LockerHealth | None
    id: LockerId
    keepers: list[Keeper]
    lost_files: int
    room: int | None
    stored_bytes: int
    stored_files: int
    waiting_bytes: int
    writer: PeerId


class Lockers(TypedDict):
    in_custody: list[Locker]
    own: Locker | None


class Mesh(TypedDict):
    exclusion: Exclusion | None
    invited: list[Invited]
    is_closed: bool
    members: list[MeshMember]
    network: str
    removed: list[RemovedDevice]
    role: MeshRole
    undecided: list[NamedDevice]
    warnings: list[Finding]


class MeshInvitation(TypedDict):
    addresses: list[str]
    code: str
    devices: int | None
    expires: UnixTime | None
    has_lookup: bool
    has_namesake: bool
    is_new_person: bool
    is_tested: bool
    owner: str | None
    owner_id: str | None
    replaces: list[NamedDevice]
    scope: Scope


class Message(TypedDict):
    content: str
    name: NotRequired[str | None]
    reasoning: NotRequired[str | None]
    reasoning_content: NotRequired[str | None]
    role: Role
    tool_call_id: NotRequired[str | None]
    tool_calls: NotRequired[list[ToolCall] | None]


class Model(TypedDict):
    added: UnixTime
    blob: BlobId
    description: ModelDescription
    is_default: NotRequired[bool]
    len: int
    lost: NotRequired[str | None]
    name: str


class ModelEntry(TypedDict):
    created: int
    id: str
    object: str
    owned_by: str
    pocketmesh: ModelDescription
    shared: NotRequired[SharedModel | None]


class ModelEntryList(TypedDict):
    data: list[ModelEntry]
    has_more: bool
    object: str


class Native(TypedDict):
    checkpoints: NotRequired[bool]
    layout: NotRequired[Output | None]
    needs: NotRequired[NativeNeeds]
    python: NotRequired[PythonEnvironment | None]
    resident: NotRequired[bool]
    returns: NotRequired[list[str]]
    rows: NotRequired[bool]
    sent: NotRequired[list[Sent]]
    working_folder: NotRequired[str]


class Outcome(TypedDict):
    exit: Exit
    files: Output
    files_bytes: NotRequired[int]
    fuel: Fuel
    stderr: Output
    stdout: Output


class OwnStudy(TypedDict):
    about: str
    holders: list[PeerId]
    id: StudyId
    invitation: str
    name: str
    report: StudyReport
    rounds: int
    state: StudyState
    text: str
    transfer: NotRequired[Transfer | None]
    trouble: str | None


class Participant(TypedDict):
    agreed: int
    asked: Price | None
    checks: list[Checks]
    found: Via | None
    outcome: Finding
    peer: PeerId
    work: WorkerRow | None


class Provenance(TypedDict):
    checked: NotRequired[Checked | None]
    correction: NotRequired[str | None]
    job: JobId
    provisional: bool
    queue: NotRequired[int | None]
    shared: NotRequired[Basis | None]


class ProxyStatus(TypedDict):
    bind_error: str | None
    connections: int
    forward: str | None
    interrupted: int
    is_kept: bool
    last_refusal: str | None
    listening: ProxyPort
    transfer: Transfer


class Ranking(TypedDict):
    model: str
    pocketmesh: Provenance
    results: list[Ranked]
    usage: Usage


class Report(TypedDict):
    args: list[str]
    cost: Cost
    created: UnixTime
    custodian: NotRequired[PeerId | None]
    done: int
    executions: int
    failed: list[FailedTask]
    files: int
    finished: UnixTime
    fuel: Fuel
    has_lookups: NotRequired[bool]
    held: int
    job: JobId
    message: str
    name: str
    not_kept: NotRequired[list[str]]
    outputs_apart: bool
    owed: Credits
    profile: ProfileId
    program: BlobId
    promise: Promise
    provisional: bool
    reduce: BlobId | None
    requester: PeerId
    results: list[TaskResult]
    retracted: NotRequired[Retracted | None]
    returns_since: NotRequired[UnixTime | None]
    spending: Spending
    state: JobState
    stdout: Output
    tasks: int
    unchecked: list[Unchecked]
    voided: int
    workers: list[WorkerRow]
    working_folder: NotRequired[str | None]


class RunResult(TypedDict):
    receipts: Attached | None
    report: Report
    stdout: Attached | None


class Site(TypedDict):
    bytes: int
    earlier: int
    edges: list[SiteEdge]
    files: int
    findings: list[Finding]
    is_removed: bool
    is_searching: bool
    is_visiting: bool
    label: str
    links: list[str]
    name: SiteName
    notes: list[str]
    published: UnixTime
    transfer: NotRequired[Transfer | None]
    wanted: int


class Sites(TypedDict):
    opened: list[OpenedSite]
    own: list[Site]
    restoring: NotRequired[Transfer | None]


class SnapshotDifference(TypedDict):
    after: StoredFile | None
    before: StoredFile | None
    change: SnapshotChange
    path: str


class SubmittedModel(TypedDict):
    job: Submitted
    quote: Quote


class Start2(TypedDict):
    submitted: SubmittedModel


Start: TypeAlias = Literal["not_compiled"] | Start1 | Start2


class Status(TypedDict):
    addresses: list[str]
    chain: ChainStatus | None
    clock_ahead_ms: int | None
    clocks: Finding | None
    damage: list[Finding]
    disk_full: str | None
    exit: ExitStatus
    identity_elsewhere: bool
    is_free: bool
    jobs: JobCounts
    lacks_mesh: bool
    native: NativeStatus
    network: str
    offers: Offers
    payments_stopped: str | None
    peer: PeerId
    peers: int
    problems: list[ServiceProblem]
    provide: Provide
    reach: Reach
    rules: Rules
    set_aside: list[JobId]
    storage: Storage
    trust: TrustStatus
    unreached: str | None
    uptime_ms: int
    version: str
    why: list[Cause]
    work: Work
    working: list[Engagement]


class StorageTransfers(TypedDict):
    cancellations: int
    download: Transfer
    sent_bytes_per_s: int
    silent: list[PeerId]
    upload: Transfer


class Story(TypedDict):
    peers: list[Participant]
    tasks_covered: int


class Studies(TypedDict):
    data: list[DataSet]
    joined: list[JoinedStudy]
    own: list[OwnStudy]


class SubmitJob(TypedDict):
    answer_risk: NotRequired[float | None]
    args: NotRequired[list[str]]
    assume_independent: NotRequired[bool]
    budget: NotRequired[Credits | None]
    check: NotRequired[BlobId | None]
    check_trusted: NotRequired[bool]
    deadline_ms: NotRequired[int | None]
    env: NotRequired[list[tuple[str, str]]]
    exclude: NotRequired[list[str]]
    files: NotRequired[list[InputFile]]
    fleet_only: NotRequired[bool]
    folder: NotRequired[WorkingFolder | None]
    input: NotRequired[Input]
    input_name: NotRequired[str]
    limits: NotRequired[Limits]
    max_failures: NotRequired[int | None]
    max_price: NotRequired[Price | None]
    mesh: NotRequired[bool]
    name: str
    native: NotRequired[Native | None]
    ok_codes: NotRequired[list[int]]
    per_gib: NotRequired[PerGib | None]
    program: NotRequired[BlobId]
    reduce: NotRequired[Reduce | None]
    require: NotRequired[Requirements]
    retries: NotRequired[int | None]
    step: NotRequired[Step | None]
    stream: NotRequired[bool]
    trusted_only: NotRequired[bool]
    verification: NotRequired[Verification]


class SyncUpdate(TypedDict):
    is_outage: bool
    is_safe: bool
    keepers: int
    lost: list[str]
    lost_files: int
    obstacle: Finding | None
    transfer: Transfer
    waiting_bytes: int


class TextCompletion(TypedDict):
    choices: list[TextChoice]
    created: int
    id: str
    model: str
    object: str
    pocketmesh: Provenance | None
    usage: Usage | None


class Update1(TypedDict):
    progress: JobSummary


Update: TypeAlias = Update1 | Update2


class Attempt(TypedDict):
    device: PeerId
    device_name: str
    index: int
    notes: NotRequired[list[str]]
    number: int
    outcome: NotRequired[Outcome | None]
    output: NotRequired[list[OutputPiece]]
    peak_memory: NotRequired[int | None]
    ran_ms: int
    started: UnixTime
    state: AttemptState


class Attempts(TypedDict):
    after: int
    ended: list[Attempt]
    has_more: bool
    running: list[Attempt]
    since: int


class Batch(TypedDict):
    completed_at: int | None
    completion_window: CompletionWindow
    created_at: int
    endpoint: Endpoint
    error_file_id: str | None
    errors: BatchErrors | None
    expires_at: int
    id: str
    input_file_id: str
    metadata: dict[str, Any] | None
    model: str
    object: str
    output_file_id: str | None
    pocketmesh: Provenance
    request_counts: RequestCounts
    status: BatchStatus


class BatchList(TypedDict):
    data: list[Batch]
    has_more: bool
    object: str


class ChatChunk(TypedDict):
    choices: list[DeltaChoice]
    created: int
    id: str
    model: str
    object: str
    pocketmesh: Provenance
    usage: Usage | None


class ChatRequest(TypedDict):
    chat_template_kwargs: NotRequired[TemplateArguments | None]
    frequency_penalty: NotRequired[float | None]
    logprobs: NotRequired[bool | None]
    max_completion_tokens: NotRequired[int | None]
    max_tokens: NotRequired[int | None]
    messages: list[Message]
    min_p: NotRequired[float | None]
    model: str
    pocketmesh: NotRequired[JobOptions]
    presence_penalty: NotRequired[float | None]
    reasoning: NotRequired[Reasoning | None]
    reasoning_effort: NotRequired[Effort | None]
    response_format: NotRequired[ResponseFormat | None]
    seed: NotRequired[int | None]
    stop: NotRequired[Texts | None]
    stream: NotRequired[bool | None]
    stream_options: NotRequired[StreamOptions | None]
    temperature: NotRequired[float | None]
    think: NotRequired[bool | None]
    tool_choice: NotRequired[ToolChoice | None]
    tools: NotRequired[list[Tool] | None]
    top_k: NotRequired[int | None]
    top_logprobs: NotRequired[int | None]
    top_p: NotRequired[float | None]


class Choice(TypedDict):
    finish_reason: FinishReason
    index: int
    logprobs: NotRequired[Logprobs | None]
    message: Message


class Embeddings(TypedDict):
    data: list[Embedding]
    model: str
    object: str
    pocketmesh: NotRequired[Provenance | None]
    usage: Usage


class JobDetail(TypedDict):
    cost: Cost
    events: list[JobEvent]
    failed: list[FailedTask]
    files: int | None
    native: NotRequired[Native | None]
    not_kept: NotRequired[list[str]]
    offers: list[OfferRow]
    promise: Promise
    results: list[ResultRow] | None
    retracted: NotRequired[Retracted | None]
    spending: Spending
    summary: JobSummary
    unchecked: list[Unchecked]
    workers: list[WorkerRow]


class JobSpec(TypedDict):
    args: list[str]
    budget: NotRequired[Credits | None]
    check: NotRequired[Output | None]
    env: list[tuple[str, str]]
    epoch: UnixTime
    files: Output
    first_index: int
    folder: NotRequired[WorkingFolder | None]
    input_name: str
    inputs: NotRequired[Output]
    limits: TaskLimits
    max_price: Price
    name: str
    native: NotRequired[Native | None]
    nonce: list[NonceItem]
    ok_codes: NotRequired[list[int]]
    per_gib: NotRequired[PerGib]
    policy: Policy
    profile: ProfileId
    program: BlobId
    program_len: int
    stream: NotRequired[bool]
    tasks: int


class JobTask(TypedDict):
    is_unresolved: bool
    job: JobId
    miss: NotRequired[str | None]
    outcome: Outcome | None
    spec: JobSpec
    task: int
    trusted: NotRequired[PeerId | None]


class ModelResponse(TypedDict):
    created_at: int
    error: None
    id: str
    incomplete_details: Any
    model: str
    object: str
    output: list[Any]
    parallel_tool_calls: bool
    pocketmesh: Provenance | None
    status: str
    tool_choice: Any
    tools: list[Any]
    usage: Any


class RunJob(TypedDict):
    agreed: NotRequired[bool]
    fetched: NotRequired[list[JobId]]
    job: SubmitJob
    only_if_compiled: NotRequired[bool]
    origins: NotRequired[list[Origin]]
    source: NotRequired[Attached | None]
    ticket: NotRequired[Hash | None]
    with_receipts: NotRequired[bool]
    with_result: NotRequired[bool]


class RunLine1(TypedDict):
    start: Start


class RunLine2(TypedDict):
    update: Update


class RunLine3(TypedDict):
    result: RunResult


RunLine: TypeAlias = RunLine1 | RunLine2 | RunLine3


class ChatCompletion(TypedDict):
    choices: list[Choice]
    created: int
    id: str
    model: str
    object: str
    pocketmesh: NotRequired[Provenance | None]
    usage: Usage
