"""What the tests of studies do again and again."""

from lab import write


def holder(lab, rows, *flags, host=None, settings=None):
    peer = lab.peer(host, settings)
    peer.file = peer.home.with_suffix(".csv")
    peer.file.write_text(rows)
    peer.cli("data", "add", "visits", peer.file, *flags)
    return peer


def invite(researcher, holders, name, text):
    """Returns the code."""
    folder = write(researcher.lab.folder, {f"{name}.toml": text})
    code = researcher.cli("study", "new", folder / f"{name}.toml").stdout
    for peer in holders:
        peer.cli("study", "join", code, "--yes")
    return code


def state(peer, name):
    status = peer.json("study", "status", name)
    return (status["own"] + status["joined"])[0]
