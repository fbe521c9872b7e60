"""The settings of a process that can change a result. The requester reads, and tasks write them."""

import contextlib
import importlib
import sys
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from .misses import Refused
from .site import IS_SANDBOX

Values = dict[str, Any]


class _Settings(NamedTuple):
    """Each function is given the module."""

    module: str
    defaults: Callable[[Any], Values]
    read: Callable[[Any], Values]
    write: Callable[[Any, Values], object]


def _attributes(module: str, owner: Callable[[Any], object], **defaults: object) -> _Settings:
    def read(loaded: Any) -> Values:
        return {name: getattr(owner(loaded), name) for name in defaults}

    def write(loaded: Any, values: Values) -> None:
        for name, value in values.items():
            setattr(owner(loaded), name, value)

    return _Settings(module, lambda _: defaults, read, write)


def _keywords(module: str, getter: str, setter: str, **defaults: object) -> _Settings:
    return _Settings(
        module,
        lambda _: defaults,
        lambda loaded: getattr(loaded, getter)(),
        lambda loaded, values: getattr(loaded, setter)(**values),
    )


def _single(module: str, getter: str, setter: str, default: object) -> _Settings:
    return _Settings(
        module,
        lambda _: {"value": default},
        lambda loaded: {"value": getattr(loaded, getter)()},
        lambda loaded, values: getattr(loaded, setter)(values["value"]),
    )


def _read_traps(decimal: Any) -> Values:
    return {signal.__name__: is_on for signal, is_on in decimal.getcontext().traps.items()}


def _default_traps(decimal: Any) -> Values:
    usual = ("DivisionByZero", "InvalidOperation", "Overflow")
    return {name: name in usual for name in _read_traps(decimal)}


def _write_traps(decimal: Any, values: Values) -> None:
    for name, is_on in values.items():
        decimal.getcontext().traps[getattr(decimal, name)] = is_on


_CATEGORIES = ("LC_COLLATE", "LC_MONETARY", "LC_NUMERIC", "LC_TIME")


def _read_locale(locale: Any) -> Values:
    names = {category: locale.setlocale(getattr(locale, category)) for category in _CATEGORIES}
    return {category: "C" if name[:2] == "C." else name for category, name in names.items()}


def _write_locale(locale: Any, values: Values) -> None:
    for category, name in values.items():
        # The sandbox's C library accepts any name, and ignores it.
        with contextlib.suppress(locale.Error):
            if name == "C" or not IS_SANDBOX:
                locale.setlocale(getattr(locale, category), name)
                continue
        raise Refused(
            f"the worker lacks the script's locale `{name}`: submit under "
            '`locale.setlocale(locale.LC_ALL, "C")`, or use `Executor(native=True)` on devices '
            "that have it"
        )


def _write_float_errors(numpy: Any, values: Values) -> None:
    actions = set(values.values())
    if actions & {"call", "log"} or (IS_SANDBOX and "raise" in actions):
        raise Refused(
            "calls cannot follow the script's `np.seterr`: submit under "
            '`np.errstate(all="warn")`, or use `Executor(native=True)` and `"raise"`'
        )
    numpy.seterr(**values)


def _default_options(config: Any) -> Values:
    options = config._registered_options.items()
    return {key: option.defval for key, option in options if not key.startswith("plotting.")}


def _read_options(config: Any) -> Values:
    """`get_option` would warn of each deprecated one."""
    places = {key: config._get_root(key) for key in config._registered_options}
    return {key: group[name] for key, (group, name) in places.items()}


def _read_filters(warnings: Any) -> Values:
    """Unless some warnings are errors, the filters change only what is printed."""
    if not any(action == "error" for action, *_ in warnings.filters):
        return {"filters": []}
    filters = [
        (action, message, (kind.__module__, kind.__name__), module, line)
        for action, message, kind, module, line in warnings.filters
    ]
    return {"filters": filters}


def _write_filters(warnings: Any, values: Values) -> None:
    warnings.resetwarnings()
    for action, message, (home, name), module, line in values["filters"]:
        if kind := getattr(_imported(home), name, None):
            warnings.filters.append((action, message, kind, module, line))


_SPECIAL_ERRORS = "arg domain loss no_result other overflow singular slow underflow"

_ALL = {
    "csv": _single("csv", "field_size_limit", "field_size_limit", 131_072),
    "decimal": _attributes(
        "decimal",
        lambda decimal: decimal.getcontext(),
        prec=28,
        rounding="ROUND_HALF_EVEN",
        Emin=-999_999,
        Emax=999_999,
        capitals=1,
        clamp=0,
    ),
    "decimal traps": _Settings("decimal", _default_traps, _read_traps, _write_traps),
    "digits": _single("sys", "get_int_max_str_digits", "set_int_max_str_digits", 4300),
    "float errors": _keywords(
        "numpy", "geterr", "seterr", divide="warn", over="warn", under="ignore", invalid="warn"
    )._replace(write=_write_float_errors),
    "intervals": _attributes("mpmath", lambda mpmath: mpmath.iv, prec=53, pretty=False),
    "locale": _Settings(
        "locale", lambda _: dict.fromkeys(_CATEGORIES, "C"), _read_locale, _write_locale
    ),
    "masks": _attributes(
        "numpy.ma", lambda ma: ma.masked_print_option, _display="--", _enabled=True
    ),
    "mpmath": _attributes(
        "mpmath", lambda mpmath: mpmath.mp, prec=53, pretty=False, trap_complex=False
    ),
    "pandas": _Settings(
        "pandas._config.config",
        _default_options,
        _read_options,
        lambda config, values: [config.set_option(*pair) for pair in values.items()],
    ),
    "printing": _keywords(
        "numpy",
        "get_printoptions",
        "set_printoptions",
        edgeitems=3,
        floatmode="maxprec",
        formatter=None,
        infstr="inf",
        legacy=False,
        linewidth=75,
        nanstr="nan",
        override_repr=None,
        precision=8,
        sign="-",
        suppress=False,
        threshold=1000,
    ),
    "recursion": _single("sys", "getrecursionlimit", "setrecursionlimit", 1000),
    "sklearn": _keywords(
        "sklearn",
        "get_config",
        "set_config",
        array_api_dispatch=False,
        assume_finite=False,
        enable_cython_pairwise_dist=True,
        enable_metadata_routing=False,
        pairwise_dist_chunk_size=256,
        print_changed_only=True,
        skip_parameter_validation=False,
        sparse_interface="spmatrix",
        transform_output="default",
        working_memory=1024,
    ),
    "special errors": _keywords(
        "scipy.special",
        "geterr",
        "seterr",
        **dict.fromkeys(_SPECIAL_ERRORS.split(), "ignore"),
    ),
    "warnings": _Settings("warnings", lambda _: {"filters": []}, _read_filters, _write_filters),
    "weekday": _single("calendar", "firstweekday", "setfirstweekday", 0),
}

_kept: dict[str, Values] = {}
"""What the initializer has set. Calls see it instead of the script's."""


def changed() -> dict[str, Values]:
    """The settings of this process that differ from their defaults."""
    found = {}
    for name, settings in _ALL.items():
        if module := sys.modules.get(settings.module):
            defaults = settings.defaults(module)
            present = settings.read(module).items()
            if values := {
                key: value for key, value in present if value != defaults.get(key, value)
            }:
                found[name] = values
    return found


def restore(script: dict[str, Values]) -> None:
    """Takes on the result of the script's `changed`, and undoes what imports and calls have set."""
    here = changed()
    for name, settings in _ALL.items():
        wanted = script.get(name, {}) | _kept.get(name, {})
        if wanted != here.get(name, {}) and (module := _imported(settings.module)):
            defaults = settings.defaults(module)
            settings.write(module, {key: defaults[key] for key in here.get(name, ())} | wanted)


@contextlib.contextmanager
def keeping() -> Iterator[None]:
    before = changed()
    yield
    for name, values in changed().items():
        earlier = before.get(name, {})
        _kept[name] = {key: value for key, value in values.items() if earlier.get(key) != value}


def _imported(module: str) -> Any:
    """Returns `None` if the task lacks the module, whose settings then cannot matter."""
    with contextlib.suppress(ImportError):
        return importlib.import_module(module)
    return None
