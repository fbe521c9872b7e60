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

SEQUENCE_PATTERN = "case [...]"
"""Among the words of some code, this stands for a `match` with such a pattern."""

# Python 3.11 cannot install the sandbox's numpy. So the version before it passes, unless calls use
# something whose results differ. executor.md §1 says how to find these names.
_CHANGED_IN_NUMPY = """binomial multinomial random_raw set_bit_generator
    eig eigvals roots chebroots hermeroots hermroots lagroots legroots polyroots
    real imag isreal iscomplex sign negative nextafter nanpercentile nanquantile hfft ifft2 irfft2
    char strings StringDType fill_value filled byteswap meshgrid nditer unravel_index""".split()
_CHANGED = {("numpy", "2.4", "2.5"): [*_CHANGED_IN_NUMPY, SEQUENCE_PATTERN]}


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
        """The words that calls must not use, with their packages."""
        self._callers: dict[str, str] = {}
        """For each package of the sandbox, one that travels as files and requires it."""

    def read(self, package: installed.Package) -> None:
        """Takes a package that travels as files, and may use anything of those that it requires."""
        required = (wanted.name for wanted in package.requirements if not wanted.marker)
        self._callers |= dict.fromkeys(required, package.name)

    def compare(self, imported: Collection[str]) -> None:
        """Takes the top-level modules that calls import. Their dependencies count too."""
        names = [name for name, module in _MODULES.items() if module in imported]
        for package in installed.with_dependencies(names):
            if package.name not in _MODULES or self._pin(package) in self._pins:
                continue
            own = _minor(package.version)
            theirs = self._of_sandbox[package.name]
            if words := _CHANGED.get((package.name, own, theirs)):
                self._changed |= dict.fromkeys(words, package)
            elif own != theirs:
                raise self._refusal(package, "results")

    def refuse_changed_functions(self, words: set[str]) -> None:
        for word, package in self._changed.items():
            if user := word if word in words else self._callers.get(package.name):
                raise self._refusal(package, f"the results of `{user}`")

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
