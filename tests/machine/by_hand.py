"""Steps that run nodes in terminals of the ordinary account, before the service is started."""

from __future__ import annotations

import mirror
from guest import expect
from installation import JOIN_TOKEN
from lab import Lab


def demo(lab: Lab) -> None:
    terminal = lab.gpu1.terminal("demo", lab.printed("muster demo"))
    terminal.read("(?i)ctrl-c")
    terminal.interrupt()
    print(terminal.log.read_text())
    assert not lab.gpu1.succeeds("pgrep --exact muster"), "the demo left a process"


def cluster(lab: Lab) -> None:
    """The second guest also plays gpu3 and the laptop, with their own directories and ports."""
    # Four emulated nodes cannot keep the default election timeout.
    terminals = [lab.gpu1.terminal("up-gpu1", "MUSTER_TIMING=wan " + lab.printed(r"gpu1\$"))]
    token = terminals[0].read(JOIN_TOKEN + r"(?=\s)")
    # gpu1 installs uv by itself, which takes three minutes under emulation. Beside the laptop's node it would time out.
    wheel = next((lab.served / "wheels").glob("uv-*")).name
    lab.gpu2.run(f"curl -fsS -o uv.whl {mirror.URL}/wheels/{wheel} && python3 -m zipfile -e uv.whl uv-wheel")
    lab.gpu2.run("install -D uv-wheel/*.data/scripts/uv uv-wheel/bin/uv")
    for name, port in (("gpu3", 7720), ("gpu2", 0), ("laptop", 7730)):
        command = lab.printed(rf"{name}\$ muster up", {"TOKEN": token})
        if port:
            command = f"MUSTER_NAME={name} MUSTER_DATA_DIR=~/{name} MUSTER_PORT={port} MUSTER_LISTEN=0.0.0.0:{port + 1} {command}"
        terminals.append(lab.gpu2.terminal(f"up-{name}", f"PATH=$HOME/uv-wheel/bin:$PATH MUSTER_TIMING=wan {command}"))
        terminals[-1].read("API http")
        if name == "gpu3":
            # Three nodes and their test jobs starve each other in one emulated guest, so this one only joins.
            expect(name, lab.gpu1.run("muster nodes"))
            terminals.pop().interrupt()
            lab.gpu1.run("muster node remove gpu3")
    report = lab.gpu2.run("MUSTER_NODE=laptop " + lab.printed(r"laptop\$ muster doctor"))
    for name in ("gpu1", "gpu2"):
        expect(rf"ok +test environment .*\({name}\)", report)
    for terminal in reversed(terminals):
        terminal.interrupt()
        assert "\x1b[" not in terminal.log.read_text(), "NO_COLOR is set"
