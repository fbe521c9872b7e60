"""What the tests of sites do again and again."""

from lab import until, write


def edge(lab, host=None, *flags):
    peer = lab.peer(host)
    peer.cli("edge", "enable", "--yes", *flags)
    return peer


def open_to_browsers(peer):
    """Makes an edge of a peer. If it has a router, that forwards the web server's ports alone."""
    front = getattr(peer.host, "router", None) or peer.host
    if front is not peer.host:
        for ports in ("8080", "18100-18199"):
            rule = f"iif eth0 tcp dport {ports} dnat to {peer.host.ip}"
            front.sh(f"nft add rule ip router forwarded {rule}")
    peer.cli("edge", "enable", "--yes", "--public", f"{front.ip}:8080")
    return peer


def close_ports(host, ports):
    """Puts a firewall before a port, or a range of them."""
    host.sh(f"""nft add table ip wall
        nft add chain ip wall in '{{ type filter hook input priority 0; }}'
        nft add rule ip wall in tcp dport {ports} reject with tcp reset""")


class Site:
    """A folder that is published, and served by these edges."""

    def __init__(self, owner, edges, files, *flags, label="blog"):
        self.owner = owner
        self.label = label
        self.folder = owner.lab.folder / label
        # The owner's own edge serves it at once.
        code = 0 if owner in edges else 3
        self.name = self.publish(files, "--yes", "--edges", len(edges), *flags, code=code)["name"]
        for peer in edges:
            peer.cli("edge", "allow", self.name)
        self.wait_for(edges)

    def publish(self, files, *flags, code=0):
        write(self.folder, files)
        return self.owner.json(
            "site", "publish", self.folder, "--as", self.label, *flags, code=code
        )

    def status(self):
        return self.owner.json("site", "status", self.label)

    def edges(self):
        [site] = [it for it in self.owner.json("site", "list")["own"] if it["label"] == self.label]
        return {it["peer"]: it for it in site["edges"]}

    def wait_for(self, edges):
        wanted = {peer.id: "serving" for peer in edges}
        until(lambda: {peer: it["state"] for peer, it in self.edges().items()} == wanted)

    def at(self, peer):
        return f"http://{peer.host.ip}:8080/{self.name}/"

    def own(self, peer):
        """The link that `site status` prints for an edge."""
        return self.edges()[peer.id]["url"]

    def through(self, reader):
        return reader.json("site", "open", self.name)["url"]
