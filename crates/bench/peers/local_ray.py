"""Ray on this machine alone. Import it from here: it reads some settings when it is imported."""

import os
import site
import tempfile
from pathlib import Path

os.environ["RAY_USAGE_STATS_ENABLED"] = "0"
# Despite its name, this makes Ray use loopback on Linux too.
os.environ["RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER"] = "0"

import ray  # noqa: E402

__all__ = ["ray", "start"]

# Without this file in its home, Ray asks the metadata servers of three clouds where it runs, even
# if it reports nothing.
HOME = tempfile.TemporaryDirectory()
Path(HOME.name, "ray_bootstrap_config.yaml").write_text("{}")


def start(cores: int, **options: object) -> None:
    """Starts a new cluster without a dashboard. `ray.shutdown` ends it."""
    home = str(Path.home())
    os.environ.update(HOME=HOME.name, PYTHONUSERBASE=site.getuserbase())
    try:
        ray.init("local", num_cpus=cores, include_dashboard=False, logging_level="error", **options)
    finally:
        os.environ["HOME"] = home
