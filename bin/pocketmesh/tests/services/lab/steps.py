"""The steps of every test: run a command, wait, fetch a page, write files."""

import http.client
import os
import subprocess
import threading
import time
from pathlib import Path
from urllib.parse import urlsplit

REPOSITORY = Path(__file__).parents[5]
MIB = 1 << 20
IS_LONG = "LAB_LONG" in os.environ
# Only ends a test that would hang.
PATIENCE_S = 1800 if IS_LONG else 300


def sized(small, long):
    """The second value under `check --long`."""
    return long if IS_LONG else small


def run(*args, code=0, timeout=PATIENCE_S, **options):
    """Without a terminal, so that nothing can ask."""
    options = {
        "capture_output": True,
        "text": True,
        "start_new_session": True,
        "input": "",
    } | options
    ran = subprocess.run([str(arg) for arg in args], timeout=timeout, **options)
    assert code in (None, ran.returncode), f"{ran.returncode}: {ran.stdout}{ran.stderr}"
    return ran


def until(holds, patience=PATIENCE_S):
    began = time.monotonic()
    while not (found := holds()):
        waited = time.monotonic() - began
        assert waited < patience, "waited in vain"
        # Most questions start a process, so a long wait asks less often.
        time.sleep(min(0.05 + waited / 10, 2))
    return found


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
