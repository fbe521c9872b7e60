"""table.py IP…: runs a node of BitTorrent's hash table at each address, with libtorrent."""

import signal
import sys
import time

import libtorrent

PORT = 6881


def start(ip: str) -> libtorrent.session:
    return libtorrent.session({
        "listen_interfaces": f"{ip}:{PORT}",
        # It would ask the public table, and the routers around it.
        "dht_bootstrap_nodes": "",
        "enable_lsd": False,
        "enable_upnp": False,
        "enable_natpmp": False,
        # All nodes share a /24, in a range that the internet does not route.
        "dht_restrict_routing_ips": False,
        "dht_restrict_search_ips": False,
        "dht_ignore_dark_internet": False,
    })


def main(ips: list[str]) -> None:
    nodes = [start(ip) for ip in ips]
    for _ in range(2):
        time.sleep(0.5)
        for node, own in zip(nodes, ips, strict=True):
            for other in set(ips) - {own}:
                node.add_dht_node((other, PORT))
    print("ready", flush=True)
    signal.pause()


if __name__ == "__main__":
    main(sys.argv[1:])
