"""Finds the program `pocketmesh`."""

import os
import shutil
import sysconfig


def find_binary() -> str | None:
    # The wheel's own binary comes first, even if its environment is not activated.
    scripts = [sysconfig.get_path("scripts"), sysconfig.get_path("scripts", "posix_user")]
    return shutil.which("pocketmesh", path=os.pathsep.join([*scripts, *os.get_exec_path()]))
