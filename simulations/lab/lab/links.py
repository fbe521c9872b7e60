"""The lines that connect homes, phones and servers to the middle."""

from math import inf
from typing import NamedTuple


class Link(NamedTuple):
    down_kbit: float = inf
    up_kbit: float = inf
    # To the middle, so those of two hosts add up.
    rtt_ms: float = 0
    # A packet that would wait for longer is dropped.
    queue_ms: float = 100
    # In each direction.
    loss_pct: float = 0
    has_ipv6: bool = False
    # The rest describes the router, if the line has one.
    has_ipv4: bool = True
    is_symmetric: bool = False
    passes_udp: bool = True
    udp_memory_s: int = 120

    def shape(self):
        """The figures that link.c takes."""
        return self.down_kbit, self.up_kbit, self.rtt_ms, self.queue_ms, self.loss_pct


PLAIN = Link()
STRICT = Link(is_symmetric=True)
CABLE = Link(50_000, 10_000, rtt_ms=30)
DSL = Link(16_000, 1_000, rtt_ms=50, queue_ms=1000)
MOBILE = Link(
    20_000, 5_000, rtt_ms=90, queue_ms=200, loss_pct=1, is_symmetric=True, udp_memory_s=30
)
FAR = Link(100_000, 100_000, rtt_ms=250, queue_ms=250)
NO_UDP = CABLE._replace(passes_udp=False)
