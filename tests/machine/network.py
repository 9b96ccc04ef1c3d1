"""The guests' network: a bridge with DHCP, in a network namespace that has no other link."""

from __future__ import annotations

import json
import subprocess
from contextlib import ExitStack
from pathlib import Path

HOST = "10.77.0.1"
METADATA = "169.254.169.254"
# The last byte of each guest's address.
GUESTS = {"gpu1": 11, "gpu2": 12, "instance": 13}


def address(guest: str) -> str:
    return f"10.77.0.{GUESTS[guest]}"


def mac(guest: str) -> str:
    return f"52:54:00:77:00:{GUESTS[guest]:02x}"


def ip(arguments: str) -> str:
    return subprocess.check_output(["ip", *arguments.split()], text=True)


def create(work: Path, cleanup: ExitStack) -> None:
    if any("UP" in link["flags"] for link in json.loads(ip("-json link"))):
        raise SystemExit("this needs a new network namespace: start it with tests/machine/run")
    ip("link set lo up")
    ip("link add lab up type bridge")
    ip(f"address add {HOST}/24 dev lab")
    ip(f"address add {METADATA}/32 dev lab")
    for guest in GUESTS:
        ip(f"tuntap add {guest} mode tap")
        ip(f"link set {guest} master lab up")
    options = ["--no-daemon", "--conf-file=/dev/null", "--port=0", "--no-ping", "--leasefile-ro", "--dhcp-range=10.77.0.0,static"]
    options += [f"--dhcp-host={mac(guest)},{address(guest)}" for guest in GUESTS]
    with (work / "dhcp.log").open("w") as log:
        server = cleanup.enter_context(subprocess.Popen(["dnsmasq", *options], stderr=log))
    cleanup.callback(server.terminate)
