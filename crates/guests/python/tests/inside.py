"""inside.py SUITE PART…: runs the tests that /in/log does not have yet, in the sandbox.

Each test adds a line to /out/log: its name before it runs, then its outcome and the reason.
"""

import copy
import importlib.machinery
import os
import random
import sys
import threading
import types
import unittest
from pathlib import Path
from unittest import mock

suite, *parts = sys.argv[1:]
done = {line.split("\t")[0] for line in Path("/in/log").read_text().splitlines()}
log = open("/out/log", "wb", buffering=0)
outcomes = []


def begin(name):
    outcomes.clear()
    log.write(f"{name!a}\t".encode())


def end():
    # "failed" sorts before "skipped".
    outcome, reason = min(outcomes, default=("passed", ""))
    log.write(f"{outcome}\t{reason[:200]!a}\n".encode())


class Result(unittest.TestResult):
    """Logs for unittest."""

    running = False

    def startTest(self, test):
        self.running = True
        begin(test.id())

    def stopTest(self, test):
        self.running = False
        end()

    def note(self, test, *outcome):
        if self.running:
            outcomes.append(outcome)
        else:
            # The set-up of a class or module counts as one test.
            begin(test.id())
            outcomes.append(outcome)
            end()

    def addSkip(self, test, reason):
        self.note(test, "skipped", reason)

    def addExpectedFailure(self, test, error):
        self.note(test, "skipped", "expected failure")

    def addError(self, test, error):
        self.note(test, "failed", f"{error[0].__name__}: {str(error[1])[-150:]}")

    addFailure = addError

    def addSubTest(self, test, subtest, error):
        if error:
            self.addError(test, error)


def flatten(tests):
    for test in tests:
        yield from flatten(test) if isinstance(test, unittest.TestSuite) else [test]


def run_unittest():
    from test import support

    # As in CPython's own runner: no tests that need a network, or much time or memory.
    support.use_resources = {}
    support.verbose = 0
    support.get_c_recursion_limit = lambda: 1200
    result = Result()
    for part in parts:
        name = "test." + part.removesuffix(".py")
        try:
            module = importlib.import_module(name)
            tests = list(flatten(unittest.defaultTestLoader.loadTestsFromModule(module)))
        except Exception as error:
            outcome = "skipped" if isinstance(error, unittest.SkipTest) else "failed"
            result.note(types.SimpleNamespace(id=name.__str__), outcome, repr(error))
        else:
            # Tests delete bytecode in every folder of the path, and this one is read-only.
            sys.path[:] = [folder for folder in sys.path if folder != "/in"]
            unittest.TestSuite(test for test in tests if ascii(test.id()) not in done).run(result)


class Plugin:
    """Logs for pytest, and adds the tests to the package in the runtime."""

    def find_spec(self, name, path, target=None):
        *package, module = name.split(".")
        if module in ("tests", "conftest"):
            return importlib.machinery.PathFinder.find_spec(name, ["/".join(["/in", *package])])

    def pytest_collectreport(self, report):
        if not report.passed:
            begin(report.nodeid)
            self.pytest_runtest_logreport(report)
            end()

    def pytest_collection_modifyitems(self, items):
        items[:] = [item for item in items if ascii(item.nodeid) not in done]
        for item in items:
            # This fixture needs `dup`, and its failure would spoil all later tests.
            if "capfd" in item.fixturenames:
                item.add_marker("skip")

    def pytest_runtest_logstart(self, nodeid):
        begin(nodeid)

    def pytest_runtest_logreport(self, report):
        if not report.passed:
            crash = getattr(report.longrepr, "reprcrash", None)
            reason = crash.message if crash else str(report.longrepr)[-200:]
            outcomes.append((report.outcome, reason))

    def pytest_exception_interact(self, call):
        places = [f"{Path(it.path).name}:{it.lineno + 1}" for it in call.excinfo.traceback[-3:]]
        if outcomes:
            outcome, reason = outcomes.pop()
            outcomes.append((outcome, f"{reason[:120]} @ {' '.join(reversed(places))}"))

    def pytest_runtest_logfinish(self):
        end()


class Missing(types.ModuleType):
    """Lets a file of tests import a module that WASI lacks. Tests that use it are skipped."""

    def __getattr__(self, name):
        if name.startswith("__"):
            raise AttributeError(name)
        if "PYTEST_CURRENT_TEST" in os.environ:
            raise unittest.SkipTest(f"no {self.__name__}")
        return mock.MagicMock if name in ("Structure", "Union") else mock.MagicMock()


def read_only(data, **_):
    if isinstance(data, list | tuple):
        return type(data)(map(read_only, data))
    data = copy.deepcopy(data)
    if hasattr(data, "setflags"):
        data.setflags(write=False)
    return data


def run_pytest():
    import pytest

    class Sample:
        @pytest.hookimpl(trylast=True)
        def pytest_generate_tests(self, metafunc):
            # Deselecting them later would take longer than the tests.
            cases = metafunc._calls
            most = int(os.environ.get("CASES", len(cases)))
            if len(cases) > most:
                cases[:] = random.Random(metafunc.definition.nodeid).sample(cases, most)

    # numpy itself must see that ctypes is missing.
    importlib.import_module("numpy.ctypeslib")
    sys.modules.update({name: Missing(name) for name in ("ctypes", "ctypes.util", "mmap")})
    if suite == "scipy":
        # Its tests name files after threads, and `test_quadpack` imports what only a few use.
        threading.get_native_id = threading.get_ident
        importlib.import_module("scipy._lib._ccallback_c").sine_ctypes = None
        sys.modules["scipy.integrate._test_multivariate"] = Missing("ctypes")
    if suite == "sklearn":
        # Its tests map files only to get read-only arrays.
        importlib.import_module("sklearn.utils._testing").create_memmap_backed_data = read_only
    plugin = Plugin()
    sys.meta_path.append(plugin)
    options = "--assert=plain --capture=sys --tb=native --continue-on-collection-errors -qq"
    options += " -p no:faulthandler -p no:cacheprovider --log-file=/tmp/log --basetemp=/tmp/pytest"
    if suite == "pandas":
        # Its sources come without the data files of tests.
        options += " --no-strict-data-files"
    paths = [f"/in/{suite}/{part}" for part in parts]
    arguments = [*options.split(), "-m", "not slow", "--rootdir=/in", *paths]
    code = pytest.main(arguments, [plugin, Sample()])
    assert code in (code.OK, code.TESTS_FAILED, code.NO_TESTS_COLLECTED)


os.chdir("/tmp")
run_unittest() if suite == "cpython" else run_pytest()
os._exit(0)
