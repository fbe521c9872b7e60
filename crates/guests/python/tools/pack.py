"""pack.py NAME FOLDER…: packs the standard library and the packages in the folders.

It writes NAME.c with the definitions for runtime.h, NAME.bin with the library's bytes,
NAME.objects with the extension modules for the linker, and NAME.json for runtimes.json.
"""

import json
import marshal
import os
import platform
import re
import sys
from collections import defaultdict
from importlib.metadata import distributions
from importlib.util import MAGIC_NUMBER
from pathlib import Path

STANDARD = Path("/usr/lib/python3.13")
PACKAGES = STANDARD / "site-packages"

# Tests, files for compilers, and modules that need what the sandbox lacks.
LEFT_OUT = re.compile(
    r"""
    (test|idlelib|tkinter|turtle|turtledemo|ensurepip|venv|pydoc_data/topics|curses|ctypes
      |sqlite3|ssl|pty|tty|antigravity|site-packages|_(aix|android|apple|ios|osx)_support)[/.]
    | _pyrepl/(?!__init__|pager)
    | numpy/(f2py/src|_pyinstaller|_core/(include|lib)|random/_examples)/
    | .*(/tests/|__pycache__|/conftest\.py|\.dist-info/(?!METADATA))
    | .*\.(so|a|h|pyi|pyx|pxd|pxi|in|rst|md|build|toml|lock)$
    """,
    re.VERBOSE,
)


def read(folder: Path, target: Path) -> dict[Path, bytes]:
    """The files to ship, with bytecode in place of sources."""
    files = {}
    for source in sorted(folder.rglob("*")):
        name = source.relative_to(folder)
        if source.is_dir() or LEFT_OUT.match(str(name)):
            continue
        path = target / name
        # sysconfig and numpy.__config__ record where they were built.
        data = source.read_bytes()
        for place in (Path(__file__).parent.parent, Path.cwd()):
            data = data.replace(os.fsencode(place), b"/build")
        if path.suffix == ".py":
            data = MAGIC_NUMBER + bytes(12) + marshal.dumps(compile(data, path, "exec"))
            path = path.with_suffix(".pyc")
        files[path] = data
    return files


def listings(files: dict[Path, bytes]) -> dict[Path, bytes]:
    names = defaultdict(set)
    for file in files:
        for path in (file, *file.parents[:-2]):
            names[path.parent].add(path.name + "\0")
    return {folder: "".join(sorted(names[folder])).encode() for folder in names}


def write_tables(name: str, files: dict[Path, bytes], extensions: list[str]) -> None:
    lines = ['#include "runtime.h"', "static const unsigned char bytes[] = {"]
    lines += [f'#embed "{name}.bin"', "};", "const struct entry library[] = {"]
    entries = files | listings(files)
    with open(f"{name}.bin", "wb") as library:
        for path in sorted(entries, key=str):
            offset = library.tell()
            size = library.write(entries[path])
            lines.append(f'{{"{path}", bytes + {offset}, {size}, {path not in files:d}}},')
    lines += ["};", f"const size_t library_len = {len(entries)};"]

    functions = {module: "PyInit_" + module.split(".")[-1] for module in extensions}
    lines += [f"PyObject *{function}(void);" for function in functions.values()]
    lines += ["struct _inittab extensions[] = {"]
    lines += [f'{{"{module}", {function}}},' for module, function in functions.items()]
    Path(f"{name}.c").write_text("\n".join([*lines, "{0}};\n"]))


def top_modules(files: dict[Path, bytes]) -> list[str]:
    names = set(re.findall(r'\{"(\w+)",', Path("cpython/Modules/config.c").read_text()))
    for file in files:
        module = file.parent if file.stem == "__init__" else file
        if file.suffix == ".pyc" and module.parent in (STANDARD, PACKAGES):
            names.add(module.stem)
    return sorted(names)


def main(name: str, *folders: str) -> None:
    files = read(Path("cpython/Lib"), STANDARD) | read(Path("standard"), STANDARD)
    extensions = {}
    for folder in map(Path, folders):
        files |= read(folder, PACKAGES)
        for path in sorted(folder.rglob("*.so")):
            extensions[str(path.relative_to(folder)).split(".")[0].replace("/", ".")] = str(path)
    write_tables(name, files, list(extensions))
    Path(f"{name}.objects").write_text("\n".join(extensions.values()))
    packages = sorted((each.name, each.version) for each in distributions(path=list(folders)))
    description = {
        "python": platform.python_version(),
        "packages": dict(packages),
        "modules": top_modules(files),
    }
    Path(f"{name}.json").write_text(json.dumps(description))


if __name__ == "__main__":
    main(*sys.argv[1:])
