"""Programs keep working: this package has all signatures in `releases`.

With `KEEP_RELEASE=NAME`, the signatures of this package become the fixture of that release.
"""

import ast
import json
import os
import re
from collections.abc import Iterator
from typing import Any

import pytest
from conftest import PROJECT

RELEASES = PROJECT / "tests/releases"
PACKAGE = PROJECT / "src/pocketmesh"
SOURCES = {
    ".".join(path.relative_to(PACKAGE).with_suffix("").parts): path.read_text()
    for path in PACKAGE.rglob("*.py")
}
# The parameters without a default. Unlike all else, they may become fewer and must not grow.
REQUIRES = "caller must give"


def describe(sources: dict[str, str]) -> dict[str, Any]:
    """Describes the public names of a package, from the source of each module."""
    modules = {name: ast.parse(text).body for name, text in sources.items()}
    found = {f"types.{name}": what for name, what in members(modules["types"]).items()}
    for line in modules["__init__"]:
        if isinstance(line, ast.ImportFrom) and line.module:
            module = members(modules[line.module])
            found |= {name.asname or name.name: module[name.name] for name in line.names}
    return found


def members(body: list[ast.stmt]) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for node in body:
        match node:
            case ast.ClassDef():
                bases = [ast.unparse(base) for base in [*node.bases, *node.keywords]]
                found[node.name] = {"class": bases, **attributes(node), **members(node.body)}
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                found[node.name] = signature(node)
            case ast.AnnAssign(ast.Name(name), ast.Name("TypeAlias"), value) if value:
                found[name] = list(variants(value))
            case ast.AnnAssign(ast.Name(name), annotation):
                found[name] = type_of(annotation)
    return {name: what for name, what in found.items() if not re.match("_[a-z]", name)}


def attributes(node: ast.ClassDef) -> dict[str, str]:
    """What the methods of a class assign to `self`."""
    return {
        inner.attr: "attribute"
        for inner in ast.walk(node)
        if isinstance(inner, ast.Attribute) and isinstance(inner.ctx, ast.Store)
        if not inner.attr.startswith("_")
    }


def signature(node: ast.FunctionDef | ast.AsyncFunctionDef) -> dict[str, Any]:
    args = node.args
    ordered = args.posonlyargs + args.args
    defaults = [None] * (len(ordered) - len(args.defaults)) + args.defaults + args.kw_defaults
    parameters = list(zip(ordered + args.kwonlyargs, defaults, strict=True))
    found: dict[str, Any] = {
        "def": "async" if isinstance(node, ast.AsyncFunctionDef) else "blocking",
        "return": type_of(node.returns),
        REQUIRES: [arg.arg for arg, default in parameters if default is None],
    }
    for arg, default in parameters:
        facts = list(variants(arg.annotation)) if arg.annotation else []
        facts += [f"at {ordered.index(arg)}"] if arg in ordered else []
        facts += ["by position only" if arg in args.posonlyargs else "by name"]
        found[arg.arg] = facts + ([f"= {ast.unparse(default)}"] if default else [])
    for stars, rest in [("*", args.vararg), ("**", args.kwarg)]:
        if rest:
            found[stars] = type_of(rest.annotation)
    return found


def variants(node: ast.expr) -> Iterator[str]:
    """The members of a union or a literal, to which a release may add."""
    match node:
        case ast.BinOp(left, ast.BitOr(), right):
            yield from variants(left)
            yield from variants(right)
        case ast.Subscript(ast.Name("Literal"), values):
            yield from map(ast.unparse, values.elts if isinstance(values, ast.Tuple) else [values])
        case _:
            yield ast.unparse(node)


def type_of(node: ast.expr | None) -> str:
    return ast.unparse(node) if node else "unknown"


def breaks(old: Any, new: Any, place: str = "pocketmesh") -> Iterator[str]:
    """Yields what `old` has and `new` lacks. A list is a set."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old:
            if key not in new:
                yield f"{place}.{key} is gone"
            elif key == REQUIRES:
                yield from (f"{place} requires {name}" for name in new[key] if name not in old[key])
            else:
                yield from breaks(old[key], new[key], f"{place}.{key}")
    elif ".SubmitJob." in place and new == f"NotRequired[{old}]":
        return  # Only callers write this type, and they may have to give less.
    elif isinstance(old, list) and isinstance(new, list):
        yield from (f"{place} has lost {item}" for item in old if item not in new)
    elif old != new:
        yield f"{place}: {old} has become {new}"


def fixture_text(described: dict[str, Any]) -> str:
    compact = json.JSONEncoder(separators=(",", ":"))
    lines = (f'"{name}":{compact.encode(what)}' for name, what in sorted(described.items()))
    return "{\n" + ",\n".join(lines) + "\n}\n"


def test_no_signature_of_a_release_is_lost() -> None:
    current = describe(SOURCES)
    if name := os.environ.get("KEEP_RELEASE"):
        (RELEASES / f"{name}.json").write_text(fixture_text(current))
    releases = sorted(RELEASES.glob("*.json"))
    assert releases
    for release in releases:
        assert list(breaks(json.loads(release.read_text()), current)) == [], release.name


@pytest.mark.parametrize(
    ("module", "old", "new", "found"),
    [
        ("__init__", "import Client, Job", "import Client", "pocketmesh.Job is gone"),
        ("_sync", "def download(", "def fetch(", "Client.download is gone"),
        ("_sync", "blob: str", "blob: bytes", "download.blob has lost str"),
        ("_sync", "blob: str", "blob: str, size: int", "download requires size"),
        ("_sync", "blob: str", "size: int = 0, blob: str = ''", "blob has lost at 1"),
        ("_sync", "-> bytes", "-> bytes | None", "bytes has become bytes | None"),
        ("_errors", "self.code =", "self.kind =", "ApiError.code is gone"),
        ("_job", "budget: str", "budget: int", "budget: str has become int"),
        ("types", " stderr: str", " stderr: NotRequired[str]", "has become NotRequired[str]"),
        ("types", '"own", "mesh"', '"own"', "Auditors has lost 'mesh'"),
        ("types", '"own", "mesh"', '"own", "all", "mesh"', None),
        ("_sync", "blob: str", "blob: str | bytes, *, size: int = 0", None),
    ],
)
def test_a_planted_change_is_found_unless_it_only_adds(
    module: str, old: str, new: str, found: str | None
) -> None:
    assert old in SOURCES[module]
    changed = SOURCES | {module: SOURCES[module].replace(old, new)}
    broken = "\n".join(breaks(describe(SOURCES), describe(changed)))
    assert found in broken if found else not broken
