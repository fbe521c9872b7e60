"""Takes a command that would link a shared library, and makes one object file instead.

Extension modules define symbols of equal names, some with different types. So the object shows
only its PyInit function and its weak symbols. llvm-objcopy cannot do that for WebAssembly.
"""

import subprocess
import sys
from io import BytesIO
from pathlib import Path

# From the object file format of WebAssembly's tool conventions.
CUSTOM_SECTION, SYMBOL_TABLE = 0, 8
DATA, SECTION = 1, 3
WEAK, LOCAL, UNDEFINED, EXPLICIT_NAME = 0x01, 0x02, 0x10, 0x40


def number(file: BytesIO) -> int:
    byte = file.read(1)[0]
    return byte if byte < 0x80 else byte - 0x80 + (number(file) << 7)


def enter(file: BytesIO, wanted: int, name: bytes = b"") -> None:
    """Moves to the contents of a section or subsection."""
    while True:
        kind = number(file)
        end = number(file) + file.tell()
        if kind == wanted and (not name or file.read(number(file)) == name):
            return
        file.seek(end)


def hide_symbols(wasm: bytes) -> bytes:
    file = BytesIO(wasm)
    file.seek(8)
    enter(file, CUSTOM_SECTION, b"linking")
    number(file)  # version
    enter(file, SYMBOL_TABLE)
    for _ in range(number(file)):
        kind = number(file)
        flags_at = file.tell()
        flags = number(file)
        defined = not flags & UNDEFINED
        if kind != DATA:
            number(file)  # index
        if kind == SECTION or not (kind == DATA or defined or flags & EXPLICIT_NAME):
            continue
        name = file.read(number(file))
        if kind == DATA and defined:
            for _ in ("segment", "offset", "size"):
                number(file)
        if defined and not flags & WEAK and not name.startswith(b"PyInit_"):
            file.getbuffer()[flags_at] |= LOCAL
    return file.getvalue()


if __name__ == "__main__":
    output = Path(sys.argv[sys.argv.index("-o") + 1])
    inputs = [argument for argument in sys.argv if argument.endswith((".o", ".a"))]
    subprocess.run(["wasm-ld", "--relocatable", "-o", output, *inputs], check=True)
    output.write_bytes(hide_symbols(output.read_bytes()))
