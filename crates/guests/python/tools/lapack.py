"""lapack.py FOLDER: translates the routines of BLAS and LAPACK that standard input names to C.

No Fortran compiler in our sources targets WebAssembly, and f2c knows only Fortran 77. So this first
rewrites the few newer constructs. Any other one is an error of f2c or of the linker.
"""

import math
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

SOURCES = {
    path.stem.upper(): path
    for pattern in ("SRC/*.f", "SRC/*.f90", "BLAS/SRC/*.f", "BLAS/SRC/*.f90", "INSTALL/*.f")
    for path in Path("lapack").glob(pattern)
}
# src/science/lapack.c has this one.
del SOURCES["XERBLA"]

# Fortran's inquiry functions, in single and in double precision.
INQUIRIES: dict[str, tuple[float, float]] = {
    "RADIX": (2, 2),
    "DIGITS": (24, 53),
    "MINEXPONENT": (-125, -1021),
    "MAXEXPONENT": (128, 1024),
    "EPSILON": (2.0**-23, 2.0**-52),
    "TINY": (2.0**-126, 2.0**-1022),
    "HUGE": (2.0**128 - 2.0**104, sys.float_info.max),
}
INQUIRY = re.compile(rf"\b({'|'.join(INQUIRIES)}) *\([^()]*\)")
HEAD = re.compile(r"^[\w *]*(?:SUBROUTINE|FUNCTION) +(\w+) *\((.*?)\)", re.MULTILINE)
ROUTINES_IN_FILE = 50


def statements(path: Path) -> str:
    """One in each line, in capitals and without comments."""
    text = path.read_text(errors="replace").upper()
    if path.suffix == ".f":
        lines = (line[:72] for line in text.splitlines() if line[:1] not in "*C")
        text = "\n".join(lines)
    text = re.sub(r"(?m)^ *\n", "", re.sub(r"!.*", "", text))
    text = re.sub(r"\n {5}[^ ]" if path.suffix == ".f" else r"& *\n", " ", text)
    return "".join(" ".join(line.split()) + "\n" for line in text.splitlines())


def literal(value: Any, is_double: bool) -> str:
    if isinstance(value, tuple):
        return f"({','.join(literal(part, is_double)[1:-1] for part in value)})"
    return f"({value:.17E})".replace("E", "D" if is_double else "E")


def constants(text: str, is_double: bool) -> dict[str, Any]:
    """Evaluates the real and complex parameters of Fortran 90, whose expressions suit Python."""
    functions = {"REAL": float, "MAX": max, "SQRT": math.sqrt}
    functions |= {"CEILING": math.ceil, "FLOOR": math.floor}
    values: dict[str, Any] = {}
    for name, formula in re.findall(r"\(.P\), PARAMETER :: (\w+) = (.*)", text):
        formula = INQUIRY.sub(lambda call: f"({INQUIRIES[call[1]][is_double]})", formula)
        values[name] = eval(re.sub(r"(_|, ?)[WSD]P\b", "", formula), functions, values)
    return values


def lower_declarations(text: str, is_double: bool) -> str:
    """Removes the modules and kinds of a file in Fortran 90."""
    shared = constants(statements(SOURCES["LA_CONSTANTS"]), is_double)
    imports = re.findall(r"(\w+)(?:=>(\w+))?", "".join(re.findall("ONLY:(.*)", text)))
    values = {new: shared[old or new] for new, old in imports if new != "WP"}
    values |= constants(text, is_double)
    text = re.sub(r"(?m)^(USE |.*PARAMETER ::).*\n", "", text)
    for name, value in values.items():
        text = re.sub(rf"\b{name}\b", literal(value, is_double), text)
    text = text.replace("REAL(WP)", "DOUBLE PRECISION" if is_double else "REAL")
    text = text.replace("COMPLEX(WP)", "COMPLEX*16" if is_double else "COMPLEX")
    return re.sub(r"LA_ISNAN\((\w+)\)", r"(\1.NE.\1)", text)


def lower(name: str) -> str:
    """The statements of a routine in Fortran 77, with calls in place of what only C can say."""
    is_double = name[0] in "DZ"
    text = statements(SOURCES[name])
    if SOURCES[name].suffix == ".f90":
        text = lower_declarations(text, is_double)
    text = INQUIRY.sub(lambda call: literal(INQUIRIES[call[1]][is_double], is_double), text)
    if is_double:
        # f2c knows these only in single precision.
        for single, double in (("REAL", "DBLE"), ("AIMAG", "DIMAG"), ("CONJG", "DCONJG")):
            text = re.sub(rf"\b{single} ?\(", f"{double}(", text)
    maxloc = "MAXLOCD" if is_double else "MAXLOCS"
    for old, new in (
        (r"^(INTRINSIC|IMPLICIT NONE).*\n|^RECURSIVE |, INTENT\(IN\)|::", ""),
        (r"^END (SUBROUTINE|FUNCTION).*", "END"),
        (r"^(I?WORK)\(1:(\d)\) = 0$", r"DO IFILL = 1, \2\n\1(IFILL) = 0\nEND DO"),
        (r"\bEXIT$", "CALL CBREAK"),
        (r"\bCYCLE$", "CALL CCONTINUE"),
        (rf"CALL {name}\b", "CALL CSELF"),
        (r"MAXLOC\( WORK\((.*):(.*)\), 1 \)", rf"{maxloc}(WORK, \1, \2)"),
        # For IFILL and MAXLOC. With `-u`, f2c refuses other names that have no declaration.
        (r"(?s)\A([^\n]*\n)(?=.*(IFILL|MAXLOC))", r"\1IMPLICIT INTEGER (I, M)\n"),
    ):
        text = re.sub(old, new, text, flags=re.MULTILINE)
    return text


def fixed_form(text: str) -> Iterator[str]:
    for label, statement in re.findall(r"(?m)^(\d*) ?(.+)", text):
        for at in range(0, len(statement), 66):
            yield ("     $" if at else f"{label:6}") + statement[at : at + 66] + "\n"


def translate(name: str, text: str) -> str:
    fortran = "".join(fixed_form(text))
    f2c = ["f2c/usr/bin/f2c", "-a", "-R", "-u", "-w"]
    ran = subprocess.run(f2c, input=fortran, capture_output=True, text=True)
    if ran.returncode:
        sys.exit(f"f2c cannot translate {name}:\n{ran.stderr}")
    code = ran.stdout.replace("cbreak_();", "break;").replace("ccontinue_();", "continue;")
    code = code.replace("cself_", f"{name.lower()}_")
    # In WebAssembly, a call must have the exact type of its function, and scipy declares `void`.
    code = code.replace("/* Subroutine */ int", "void").replace("return 0;", "return;")
    # Routines share a file, so each needs its own names for constants.
    return re.sub(r"\bc_([_bn]\d+|true|false)\b", rf"{name}_\1", code)


def without_lengths(text: str) -> Iterator[str]:
    """Macros that drop the lengths of strings, which f2c passes and scipy does not."""
    if "CHARACTER" in text and "*(*)" not in text.replace(" ", ""):
        for name, arguments in HEAD.findall(text):
            symbol = name.lower() + ("__" if "_" in name else "_")
            yield f"#define {symbol}({arguments}, ...) {symbol}({arguments})\n"


def main(folder: Path) -> None:
    queue = re.findall(r"(\w+)_\b", sys.stdin.read().upper())
    routines = {}
    for name in queue:
        if name in SOURCES and name not in routines:
            routines[name] = lower(name)
            queue += re.findall(r"(\w+) ?\(", routines[name])
    macros = sorted(macro for text in routines.values() for macro in without_lengths(text))
    for library in ("blas", "lapack"):
        names = [it for it in routines if ("BLAS" in SOURCES[it].parts) == (library == "blas")]
        names.sort()
        for at in range(0, len(names), ROUTINES_IN_FILE):
            batch = names[at : at + ROUTINES_IN_FILE]
            code = [translate(name, routines[name]) for name in batch]
            if library == "blas":
                # src/numeric/blas.cpp replaces some of them.
                code = [f"#pragma weak {name.lower()}_\n" for name in batch] + code
            (folder / f"{library}-{batch[0]}.c").write_text("".join(macros + code))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
