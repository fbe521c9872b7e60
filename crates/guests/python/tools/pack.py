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
    | sklearn/(_build_utils/|.*/src/|.*\.tp$) | joblib/(test|externals/loky)/
    | .*(/tests/|__pycache__|/conftest\.py|\.dist-info/(?!METADATA))
    | .*\.(so|a|h|pyi|pyx|pxd|pxi|in|rst|md|build|toml|lock)$
    """,
    re.VERBOSE,
)

# To fit into a module, this runtime is compressed. It also lacks what only the makers' builds and
# tests use, and what needs a compiled package that it does not have.
SCIENCE = "python-science"
LEFT_OUT_OF_SCIENCE = re.compile(
    r"""
    numpy/(linalg/lapack_lite|_core/_(rational|umath)_tests) | scipy/special/_precompute/
    | pandas/plotting/_matplotlib/ | sklearn/datasets/images/ | array_api_compat/(cupy|torch)/
    | narwhals/_(dask|duckdb|ibis|polars|spark_like|sql)/
    """,
    re.VERBOSE,
)
DICTIONARY_BYTES = 2 << 20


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


def compress(files: dict[Path, bytes]) -> dict[Path, bytes]:
    """Also writes the dictionary for src/science/unpack.c."""
    import zstandard

    samples: list[bytes | bytearray | memoryview]
    samples = [data for path, data in files.items() if path.suffix == ".pyc"]
    shared = zstandard.train_dictionary(DICTIONARY_BYTES, samples, k=1000, d=8, f=23, split_point=1)
    Path(f"{SCIENCE}.dictionary").write_bytes(zstandard.compress(shared.as_bytes(), 19))
    compressor = zstandard.ZstdCompressor(19, shared, write_dict_id=False)
    return {path: compressor.compress(data) for path, data in files.items()}


def initialiser(index: int, module: str) -> str:
    """Modules of several packages share a `PyInit_` name. This one is unique, and just as long."""
    return f"Py{index:04}_{module.split('.')[-1]}"


def write_objects(name: str, extensions: dict[str, Path]) -> None:
    folder = Path(f"{name}.modules")
    folder.mkdir(exist_ok=True)
    for index, (module, path) in enumerate(extensions.items()):
        old = f"PyInit_{module.split('.')[-1]}".encode()
        new = initialiser(index, module).encode()
        (folder / f"{module}.o").write_bytes(path.read_bytes().replace(old, new))
    Path(f"{name}.objects").write_text("".join(f"{folder}/{module}.o\n" for module in extensions))


def write_tables(name: str, files: dict[Path, bytes], extensions: list[str]) -> None:
    lines = ['#include "runtime.h"', "static const unsigned char bytes[] = {"]
    lines += [f'#embed "{name}.bin"', "};", "const struct entry library[] = {"]
    entries = files | listings(files)
    compressed = compress(files) if name == SCIENCE else {}
    with open(f"{name}.bin", "wb") as library:
        for path in sorted(entries, key=str):
            offset = library.tell()
            size = len(entries[path])
            library.write(compressed.get(path, entries[path]))
            lines.append(f'{{"{path}", bytes + {offset}, {size}, {path not in files:d}}},')
    lines += ["};", f"const size_t library_len = {len(entries)};"]

    functions = {module: initialiser(index, module) for index, module in enumerate(extensions)}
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
            extensions[str(path.relative_to(folder)).split(".")[0].replace("/", ".")] = path
    if name == SCIENCE:
        is_left_out = LEFT_OUT_OF_SCIENCE.search
        files = {path: data for path, data in files.items() if not is_left_out(str(path))}
        extensions = {key: path for key, path in extensions.items() if not is_left_out(str(path))}
    write_tables(name, files, list(extensions))
    write_objects(name, extensions)
    packages = sorted((each.name, each.version) for each in distributions(path=list(folders)))
    description = {
        "python": platform.python_version(),
        "packages": dict(packages),
        "modules": top_modules(files),
    }
    Path(f"{name}.json").write_text(json.dumps(description))


if __name__ == "__main__":
    main(*sys.argv[1:])
