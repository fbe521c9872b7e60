"""Runs MiniLM and SmolLM2 on every kind of engine, and fails unless the answers are the same."""

import hashlib
import json

import rig

TEXTS = "A mesh of phones computes the same bits.\nCrème brûlée in 東京!\n"
# Sampling makes the tokens depend on more of the scores than the largest.
PROMPT = {"prompt": "The sea is", "chat": False, "max_tokens": 12, "temperature": 0.8, "seed": 7}
TASKS = [
    ("embed", rig.MINILM, TEXTS),
    ("generate", rig.SMOLLM2, json.dumps(PROMPT)),
]
ARM = rig.TARGET / "aarch64-unknown-linux-musl/release"

parser = rig.options(__doc__)
parser.add_argument("--arm-binary", default=ARM / "pocketmesh")
parser.add_argument("--arm-native", default=ARM / "examples/native")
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
        "aarch64, native": [args.qemu, args.arm_native, name, model],
        "interpreter": [args.binary, *guest, "--interpreted"],
    }
    answers = set()
    for engine, command in engines.items():
        answer = rig.run(command, stdin.encode())
        assert answer and not answer.startswith(b'{"error"'), answer
        answers.add(answer)
        print(f"  {engine:22}{hashlib.sha256(answer).hexdigest()[:16]}", flush=True)
    assert len(answers) == 1, "the answers differ"
