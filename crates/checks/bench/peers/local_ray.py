"""Ray on this machine alone. Import it from here: it reads some settings when it is imported."""

import os
import site
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

os.environ["RAY_USAGE_STATS_ENABLED"] = "0"
# Despite its name, this makes Ray use loopback on Linux too.
os.environ["RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER"] = "0"

import ray  # noqa: E402
from ray.cluster_utils import Cluster  # noqa: E402

__all__ = ["cluster", "ray", "start"]

# Without this file in its home, Ray asks the metadata servers of three clouds where it runs, even
# if it reports nothing.
HOME = tempfile.TemporaryDirectory()
Path(HOME.name, "ray_bootstrap_config.yaml").write_text("{}")


def start(cores: int, **options: object) -> None:
    """Starts a new cluster without a dashboard. `ray.shutdown` ends it."""
    with _own_home():
        ray.init("local", num_cpus=cores, include_dashboard=False, logging_level="error", **options)


@contextmanager
def cluster(nodes: int, cores: int) -> Iterator[None]:
    """A head that runs no tasks, and nodes that each have their own scheduler and object store."""
    with ExitStack() as stack:
        stack.enter_context(_own_home())
        started = Cluster()
        stack.callback(started.shutdown)
        for cpus in [0] + [cores] * nodes:
            started.add_node(num_cpus=cpus, include_dashboard=False)
        ray.init(started.address, logging_level="error", log_to_driver=False)
        stack.callback(ray.shutdown)
        yield


@contextmanager
def _own_home() -> Iterator[None]:
    home = str(Path.home())
    os.environ.update(HOME=HOME.name, PYTHONUSERBASE=site.getuserbase())
    try:
        yield
    finally:
        os.environ["HOME"] = home
