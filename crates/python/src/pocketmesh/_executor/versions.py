"""Refuses calls whose results could differ because the sandbox has another version of a library.

specs/protocol/executor.md §1.
"""

import re
from collections.abc import Collection, Mapping

from .._errors import CannotTravel
from . import installed

# The other packages of the runtimes compute nothing.
_MODULES = {"numpy": "numpy", "pandas": "pandas", "scipy": "scipy", "scikit-learn": "sklearn"}

_PIN = re.compile(rf"({'|'.join(_MODULES.values())})==\d+\.\d+")
_CALL = re.compile(rb"\b\w+(?=\()")

# Python 3.11 cannot install the sandbox's numpy. Between these two versions, numpy's release notes
# name few functions that return other numbers. So only calls that name one of them, or one of
# numpy's own that passes their results on, are refused.
_RANDOM = {"binomial", "multinomial"}
_EIGENVALUES = {"eig", "eigvals", "roots", "chebroots", "hermeroots", "legroots"}
_CHANGED_FUNCTIONS = {("numpy", "2.4", "2.5"): _RANDOM | _EIGENVALUES}


def pins_among(modules: Collection[str]) -> set[str]:
    """The entries of `modules=` that accept a version of the sandbox."""
    pins = {entry for entry in modules if "=" in entry}
    for pin in pins:
        if not _PIN.fullmatch(pin):
            raise ValueError(
                f"`{pin}` must name numpy, pandas, scipy or sklearn with a minor version, as in "
                "`numpy==2.5`"
            )
    return pins


class Versions:
    def __init__(self, of_sandbox: Mapping[str, str], pins: Collection[str]) -> None:
        self._of_sandbox = {name: _minor(of_sandbox[name]) for name in _MODULES}
        self._pins = pins
        self._changed: dict[str, installed.Package] = {}
        """The functions that calls must not name, with their packages."""
        self._named_by_packages: set[str] = set()

    def read(self, package: installed.Package) -> None:
        """Takes a package that travels as files, and may call a changed function for the user."""
        if any(wanted.name == "numpy" and not wanted.marker for wanted in package.requirements):
            sources = (text for path, text in package.files.items() if path.endswith(".py"))
            called = {word for text in sources for word in _CALL.findall(text)}
            self._named_by_packages |= {word.decode() for word in called}

    def compare(self, imported: Collection[str]) -> None:
        """Takes the top-level modules that calls import. Their dependencies count too."""
        names = [name for name, module in _MODULES.items() if module in imported]
        for package in installed.with_dependencies(names):
            if package.name not in _MODULES or self._pin(package) in self._pins:
                continue
            own = _minor(package.version)
            theirs = self._of_sandbox[package.name]
            if functions := _CHANGED_FUNCTIONS.get((package.name, own, theirs)):
                self._changed |= dict.fromkeys(functions, package)
            elif own != theirs:
                raise self._refusal(package, "results")

    def refuse_changed_functions(self, words: set[str]) -> None:
        for function in sorted((words | self._named_by_packages) & self._changed.keys()):
            raise self._refusal(self._changed[function], f"the results of `{function}`")

    def _pin(self, package: installed.Package) -> str:
        return f"{_MODULES[package.name]}=={self._of_sandbox[package.name]}"

    def _refusal(self, package: installed.Package, subject: str) -> CannotTravel:
        theirs = self._of_sandbox[package.name]
        return CannotTravel(
            f"the sandbox has {package.name} {theirs}, and you have {package.version}, so "
            f"{subject} could differ: run `pip install '{package.name}=={theirs}.*'`, which may "
            "need a newer Python, or accept the sandbox's version with "
            f'`Executor(modules=["{self._pin(package)}"])`, or use `Executor(native=True)`'
        )


def _minor(version: str) -> str:
    return ".".join(version.split(".")[:2])
