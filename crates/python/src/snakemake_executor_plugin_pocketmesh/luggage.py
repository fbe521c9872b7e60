"""Finds the files and programs that a command needs on another device.

A Snakefile that only ever ran on one computer seldom declares all of them. So the words of the
command count too. Undeclared data is sent only from the folders of the workflow and its inputs.
"""

import glob
import os
import re
import shutil
import sys
from collections.abc import Callable, Iterable
from pathlib import Path

# Each device has its own.
SYSTEM = [Path("/", it) for it in "bin dev etc lib lib64 opt proc sbin sys usr".split()]
SCRIPTS = {".R", ".jl", ".pl", ".py", ".r", ".sh"}
# These take the place of a file's extension. Other indexes are appended to it.
INDEXES = (".bai", ".crai", ".dict")
# As in crates/inputs/src/walk.rs: these hidden files are a part of their folder.
PARTS = {".zarray", ".zattrs", ".zgroup", ".zmetadata", ".libs", ".dylibs"}
PACKAGE_FOLDERS = {"site-packages", "dist-packages", "node_modules"}


class MustStay(Exception):
    """A job could give another result elsewhere. The message says why."""


class Luggage:
    """What one command takes along."""

    def __init__(self, roots: Iterable[str], is_unsettled: Callable[[str], bool]) -> None:
        self.sent: dict[Path, None] = {}
        """The absolute paths that the task can read, in the order of their addition."""
        self.copies: dict[Path, Path] = {}
        """The relative paths that the command finds, each with its source."""
        self.links: dict[Path, Path] = {}
        """The same for environments, which work only at their own paths."""
        self._whole: set[Path] = set()
        """The folders that were written `FOLDER/.`, which names their hidden files too."""
        self._here = Path.cwd()
        self._roots = {self._here, *map(absolute, roots)}
        self._is_unsettled = is_unsettled

    def add_input(self, path: str) -> None:
        """Adds a declared file or folder, with its indexes: `x.bam.bai` and `x.bai` for `x.bam`."""
        if not (os.path.isfile(path) or os.path.isdir(path)):
            raise MustStay(f"its input {path} is neither a file nor a folder")
        self._add(path)
        if path.endswith("/."):
            self._whole.add(Path(path).resolve())
        indexes = [os.path.splitext(path)[0] + it for it in INDEXES]
        for index in self._settled(glob.glob(f"{glob.escape(path)}.*") + indexes):
            if os.path.isfile(index):
                self._add(index)
        folder = absolute(path).parent
        if not self._here.is_relative_to(folder):
            self._roots.add(folder)

    def add_script(self, path: str) -> None:
        """Adds a script with what it may import."""
        folder = os.path.dirname(path)
        if not self._here.is_relative_to(absolute(folder)):
            self._add(folder)
            return
        # The working folder also holds the data and the results.
        beside = os.path.join(glob.escape(folder), "*")
        packages = map(os.path.dirname, glob.glob(f"{beside}/__init__.py"))
        for other in self._settled([path, *glob.glob(beside + Path(path).suffix), *packages]):
            self._add(other)

    def add_software(self, path: str | Path) -> None:
        """Adds the environment around `path`, or else only `path`, unless it is the system's."""
        environment = self.environment_of(path)
        if environment is None:
            if not is_system(absolute(path)):
                self._send(absolute(path))
        elif is_conda_base(environment):
            parts = (it for it in environment.glob("[!.]*") if it.name not in ("envs", "pkgs"))
            self.sent |= dict.fromkeys(sorted(filter(Path.exists, parts)))
        else:
            self.sent[environment] = None

    def add_named(self, word: str, search_path: str, outputs: list[Path], is_prefix: bool) -> None:
        """Adds what a word names: a program, a path, a pattern, or the prefix of an index."""
        if not re.search(r"[^\W_]|^\.\./?$", word) or len(word) > 1024 or "\0" in word:
            return
        if "/" not in word and (program := shutil.which(word, path=search_path)):
            self.add_software(program)
        if absolute(word) in outputs and os.path.isabs(word):
            raise MustStay(f"it writes to the absolute path {word}")
        if absolute(word) in outputs or absolute(word) == Path("/tmp"):
            return
        found = [word] if os.path.exists(word) else glob.glob(word)
        if not found and (is_prefix or "/" in word):
            found = self._settled(glob.glob(f"{glob.escape(word)}.*"))
        for path in found:
            if not self._is_unsettled(path):
                self._add_undeclared(path, outputs)
            elif Path(os.path.normpath(path)) not in self.copies:
                raise MustStay(f"it names {path}, an output of another job: make that an input")
        folder = absolute(word).parent
        is_new = not found and os.path.isabs(word) and os.path.isdir(folder)
        if is_new and folder not in (Path("/"), Path("/tmp")) and not is_system(folder):
            raise MustStay(f"it may write to {word}")

    def to_send(self) -> list[str]:
        """The values for `--send`. Raises `MustStay` for a hidden file that nobody has named."""
        values = []
        for place in outermost(self.sent):
            is_whole = place.resolve() in self._whole
            # The daemon knows which hidden files an environment needs.
            if not place.is_dir() or (self.environment_of(place) and not is_whole):
                values.append(str(place))
            else:
                self._refuse_hidden(place)
                values.append(f"{place}/.")
        return values

    def environment_of(self, path: str | Path) -> Path | None:
        """The conda environment, virtual environment or installation of Python around `path`."""
        place = absolute(path)
        for folder in (place, *place.parents):
            if self._here.is_relative_to(folder):
                break
            marks = (folder / "conda-meta", folder / "pyvenv.cfg")
            is_python = folder == Path(sys.base_prefix) and not is_system(folder)
            if is_python or any(map(os.path.exists, marks)):
                return folder
        return None

    def _add_undeclared(self, path: str, outputs: list[Path]) -> None:
        place = absolute(path)
        if environment := self.environment_of(place):
            self.add_software(place)
            if not os.path.isabs(path):
                self.links[Path(os.path.relpath(environment))] = environment
        elif os.path.isabs(path) and any(it.is_relative_to(place) for it in outputs):
            if place not in self._roots or self._here.is_relative_to(place):
                raise MustStay(f"it names the folder {path}, which holds its outputs")
            self._add(path)
        elif any(it.is_relative_to(place) for it in outputs) and place.is_relative_to(self._here):
            # The task has this folder for its outputs.
            return
        elif self._here.is_relative_to(place):
            raise MustStay(f"it names the folder {path}, which holds the working folder")
        elif any(map(place.is_relative_to, self._roots)):
            if place.suffix in SCRIPTS and not place.is_relative_to(self._here / ".snakemake"):
                self.add_script(path)
            elif place.is_file() or place.is_dir():
                self.add_input(path)
        elif any(map(place.is_relative_to, self.sent)):
            self._add(path)
        elif not is_system(place):
            raise MustStay(f"it names {path}: make that an input, or use --pocketmesh-send")

    def _refuse_hidden(self, place: Path) -> None:
        """A hidden file may be a secret, and without it the job may give another result."""
        for folder, folders, files in os.walk(place):
            if Path(folder).resolve() in self._whole or PACKAGE_FOLDERS & set(Path(folder).parts):
                folders.clear()
                continue
            for path in (Path(folder, it) for it in folders + files if it.startswith(".")):
                # An empty file reveals nothing. Snakemake puts one into each `directory()`.
                is_empty = path.is_file() and not path.stat().st_size
                if not (is_empty or path in self.sent or path.name in PARTS):
                    raise MustStay(
                        f"its files include the hidden {path}: if other devices may read that, "
                        f"make it an input, or use --pocketmesh-send {folder}/."
                    )

    def _settled(self, paths: Iterable[str]) -> list[str]:
        return [it for it in paths if os.path.exists(it) and not self._is_unsettled(it)]

    def _add(self, path: str) -> None:
        check_dots(path)
        if not os.path.isabs(path):
            source = Path(path).resolve()
            self.copies[Path(os.path.normpath(path))] = source
            self._send(source)
            return
        self._send(absolute(path))
        if "/../" in path:
            # The folder before `..` must exist too. A task has it if a file in it is sent. Mostly
            # it has a Snakefile, as in `{workflow.basedir}/../data`.
            before = absolute(path.partition("/../")[0])
            for snakefile in [*before.glob("Snakefile"), *before.glob("*.smk")][:1]:
                self._send(snakefile)
            if not any(it.is_relative_to(before) for it in self.sent):
                raise MustStay(f"it reaches {path} through a folder that is not sent")

    def _send(self, place: Path) -> None:
        """Also sends what the links in a folder lead to."""
        if place in self.sent:
            return
        self.sent[place] = None
        for folder, folders, files in os.walk(place):
            for link in filter(Path.is_symlink, (Path(folder, it) for it in folders + files)):
                target = absolute(link.parent / link.readlink())
                if not link.exists() or target.resolve() != link.resolve():
                    raise MustStay(f"the link {link} would lead nowhere on another device")
                if not target.is_relative_to(place) and not is_system(target):
                    self._send(target)


def words_of(text: str) -> set[str]:
    """All that could be a path in a command, without parsing its language."""
    quoted = re.findall(r"'([^'\n]+)'", text) + re.findall(r'"([^"\n]+)"', text)
    return {*re.findall(r"""[^\s'"`;|&<>()=,:]+""", text), *quoted}


def check_dots(path: str) -> None:
    """A task has real folders in the place of links, so `LINK/..` would lead elsewhere."""
    if ".." in path and Path(path).resolve() != absolute(path).resolve():
        raise MustStay(f"{path} has `..` after a link")


def absolute(path: str | Path) -> Path:
    """Without `..`, and without following links."""
    return Path("/", os.path.abspath(path).lstrip("/"))


def outermost(paths: Iterable[Path]) -> list[Path]:
    unique = dict.fromkeys(paths)
    return [it for it in unique if not any(above in unique for above in it.parents)]


def is_system(place: Path) -> bool:
    return any(map(place.is_relative_to, SYSTEM))


def is_conda_base(environment: Path) -> bool:
    """It also holds all other environments and the cache of packages."""
    return (environment / "condabin").is_dir()
