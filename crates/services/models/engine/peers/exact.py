"""Runs three models in every form and engine, and fails unless the answers are the same."""

import hashlib
import json

import rig

TEXTS = "A mesh of phones computes the same bits.\nCrème brûlée in 東京!\n"
# `logprobs` depend on every score.
PROMPT = {"prompt": "The sea is", "chat": False, "max_tokens": 4, "temperature": 0.8, "logprobs": 5}
TASKS = [
    ("embed", rig.MINILM, TEXTS),
    ("generate", rig.SMOLLM2, json.dumps(PROMPT)),
    ("embed", "sentence-transformers/all-mpnet-base-v2", "A mesh."),
]
ARM = rig.TARGET / "aarch64-unknown-linux-musl/release"

parser = rig.options(__doc__)
parser.add_argument("--arm-binary", default=ARM / "pocketmesh")
parser.add_argument("--forms", default=rig.TARGET / "release/examples/forms")
parser.add_argument("--arm-forms", default=ARM / "examples/forms")
parser.add_argument("--qemu", default="qemu-aarch64-static")
args = parser.parse_args()

for name, repository, stdin in TASKS:
    model = rig.convert(args, rig.download(args, repository))
    print(f"{repository}, file {hashlib.sha256(model.read_bytes()).hexdigest()[:16]}")
    guest = rig.guest(name, model)
    engines = {
        "x86-64, WebAssembly": [args.binary, *guest],
        "x86-64, native": [args.native, name, model],
        # qemu cannot seal a process.
        "aarch64, WebAssembly": [args.qemu, args.arm_binary, *guest, "--in-process"],
        "interpreter": [args.binary, *guest, "--interpreted"],
    }
    answers = set()
    for engine, command in engines.items():
        answer = rig.run(command, stdin.encode())
        assert answer and not answer.startswith(b'{"error"'), answer
        answers.add(answer)
        print(f"  {engine:22}{hashlib.sha256(answer).hexdigest()[:16]}", flush=True)
    assert len(answers) == 1, "the answers differ"
    outcomes = set()
    for command in [args.forms], [args.qemu, args.arm_forms]:
        for line in rig.run([*command, guest[2], model], stdin.encode()).decode().splitlines():
            digest, fuel, form = line.split(" ", 2)
            outcomes.add((digest, fuel))
            print(f"  {digest[:16]} {fuel} {form}", flush=True)
    assert len(outcomes) == 1, "the forms differ"
