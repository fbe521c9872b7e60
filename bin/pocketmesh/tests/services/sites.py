"""What the tests of sites do again and again."""

from lab import until, write


def edge(lab, host=None, *flags):
    peer = lab.peer(host)
    peer.cli("edge", "enable", "--yes", *flags)
    return peer


def open_to_browsers(peer):
    """Makes an edge of a peer. If it has a router, that forwards the web server's port alone."""
    front = getattr(peer.host, "router", None) or peer.host
    if front is not peer.host:
        front.sh(f"nft add rule ip router forwarded iif eth0 tcp dport 8080 dnat to {peer.host.ip}")
    peer.cli("edge", "enable", "--yes", "--public", f"{front.ip}:8080")
    return peer


class Site:
    """A folder that is published, and served by these edges."""

    def __init__(self, owner, edges, files, *flags, label="blog"):
        self.owner = owner
        self.label = label
        self.folder = owner.lab.folder / label
        self.name = self.publish(files, "--yes", "--edges", len(edges), *flags, code=3)["name"]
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

    def through(self, reader):
        return reader.json("site", "open", self.name)["url"]
