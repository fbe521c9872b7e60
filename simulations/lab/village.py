"""The standard scene: one public peer, homes, phones and a room, all with the default settings."""

from lab import CABLE, DSL, MOBILE, sized


def phone(lab, link=MOBILE, settings=None):
    """A peer whose owner allows mobile data. It is not started yet."""
    allowed = {"rules.network_wifi_only": False}
    return lab.install(lab.home(link), allowed | (settings or {}), profile="phone")


def room(lab, devices):
    """Peers behind one router, which are not started yet."""
    router = lab.router(CABLE)
    return [lab.install(router.plug()) for _ in range(devices)]


class Village:
    def __init__(self, lab):
        self.public = lab.install(lab.server())
        lines = sized([DSL, CABLE, CABLE], [DSL, CABLE] * 3)
        self.homes = [lab.install(lab.home(it)) for it in lines]
        self.phones = [phone(lab) for _ in range(sized(1, 2))]
        self.room = room(lab, sized(2, 12))
        for peer in lab.peers:
            peer.start()
