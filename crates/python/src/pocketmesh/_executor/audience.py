"""Who may run the calls of an executor, and so read them. It is fixed when the executor is made."""

import enum

from .daemon import Daemon


class Audience(enum.Enum):
    """Each value introduces the list of what leaves the device."""

    FLEET = "this may go to the devices of your fleet, and to no others:"
    TRUSTED = (
        "your fleet and the people whom you trust may read this (`fleet_only=True` keeps it in "
        "your fleet):"
    )
    UNTIL_MESH = (
        "until you choose a mesh, this goes only to your fleet and the people whom you trust:"
    )
    """A choice also lets running jobs spread, so the guards are those for `ANYBODY`."""
    ANYBODY = "if other people's devices help, they can read this (`fleet_only=True` prevents it):"

    @staticmethod
    def choose(
        daemon: Daemon, *, native: bool, fleet_only: bool | None, trusted_only: bool, mesh: bool
    ) -> "Audience":
        is_private = daemon.settings.get("jobs.fleet_only") == "true"
        if fleet_only or (fleet_only is None and is_private and not trusted_only):
            return Audience.FLEET
        if not (native or trusted_only):
            stays = not mesh and daemon.client.status().get("lacks_mesh")
            return Audience.UNTIL_MESH if stays else Audience.ANYBODY
        # A user who trusts nobody needs no guards against others.
        return Audience.TRUSTED if daemon.trusted() else Audience.FLEET
