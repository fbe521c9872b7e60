"""The steps of every test: run a command, wait, fetch a page, write files."""

import http.client
import os
import threading
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import daemons

REPOSITORY = Path(__file__).parents[3]
MIB = 1 << 20
IS_LONG = "LAB_LONG" in os.environ
# Only ends a test that would hang.
PATIENCE_S = 1800 if IS_LONG else 300
run = partial(daemons.run, timeout=PATIENCE_S)
until = partial(daemons.until, patience=PATIENCE_S)


def sized(small, long):
    """The second value under `check --long`."""
    return long if IS_LONG else small


def get(url, method="GET", **headers):
    """Sends the path as it is, and follows no redirect."""
    parts = urlsplit(url)
    host = "127.0.0.1" if parts.hostname.endswith(".localhost") else parts.hostname
    connection = http.client.HTTPConnection(host, parts.port, timeout=PATIENCE_S)
    headers = {"Host": parts.netloc} | {key.replace("_", "-"): it for key, it in headers.items()}
    connection.request(method, url.split(parts.netloc, 1)[1], headers=headers)
    response = connection.getresponse()
    response.body = response.read()
    connection.close()
    return response


def write(folder, files):
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return folder


def background(work, *args):
    threading.Thread(target=work, args=args, daemon=True).start()
