"""A small internet of network namespaces, with real daemons in it. See ../README.md."""

from .internet import Lab
from .links import CABLE, DSL, FAR, MOBILE, NO_UDP, PLAIN, STRICT, Link
from .peers import BINARY, ports
from .steps import IS_LONG, MIB, PATIENCE_S, REPOSITORY, background, get, run, sized, until, write

__all__ = [
    "BINARY",
    "CABLE",
    "DSL",
    "FAR",
    "IS_LONG",
    "MIB",
    "MOBILE",
    "NO_UDP",
    "PATIENCE_S",
    "PLAIN",
    "REPOSITORY",
    "STRICT",
    "Lab",
    "Link",
    "background",
    "get",
    "ports",
    "run",
    "sized",
    "until",
    "write",
]
