"""The guide "A mesh of friends", block by block, among four homes without a public peer."""

import re

from accounts import Account
from lab import CABLE, DSL, REPOSITORY, Lab, write
from models import MADE_LLAMA, SMOLLM2, start_hub
from shared_models import QUESTION
from test_club import Friend

PATHS = (REPOSITORY / "specs/guides/friends.md").read_text()


def test_friends_pool_computers_back_up_and_share_a_model(lab: Lab) -> None:
    blocks = re.findall(r"```sh\n(.*?)```", PATHS, re.DOTALL)
    found, join, lend, run, give, back_up, share, chat = blocks
    ana, cleo, dan = (Friend(lab, lab.home(it)) for it in (CABLE, CABLE, DSL))
    ben = Account(lab, lab.home(DSL))
    ana.host.router.map_ports("upnp")
    # She has tried the examples for one device.
    ana.cli("daemon", "--detach", "--private")
    introduction, _ = PATHS.split("```", maxsplit=1)
    ana.types("\n".join(re.findall(r"`(pocketmesh .*?)`", introduction)))
    *_, for_ben, for_cleo, for_dan = ana.types(found)
    # Unless dedicated, her model would yield to all other tests on this machine.
    ana.restart()
    for friend, invitation in ((ben, for_ben), (cleo, for_cleo), (dan, for_dan)):
        friend.types(join.replace("INVITATION", f"{invitation} --yes"))

    ben.agrees(lend)
    assert ana.types(run)[-4:] == [f"task {it}" for it in range(4)]

    for friend in (ben, cleo, dan):
        friend.types(give)
    write(lab.folder / "letters", {"first": "hello"})
    ana.types(back_up)
    assert (lab.folder / "restored/first").read_text() == "hello"

    hub = f"export HF_ENDPOINT=http://{start_hub(lab).ip}\n"
    ana.types(hub + share.replace(SMOLLM2, MADE_LLAMA))
    expected = ana.json("chat", "--fleet-only", QUESTION)["text"].strip()
    assert expected and expected in ben.types(chat)
