"""Connects two ranks as torch.distributed does: first at MASTER_PORT, then in both directions at ephemeral ports."""

import os
import socket
import sys
import time

TIMEOUT = 30


def listen(port: int) -> socket.socket:
    both = socket.has_dualstack_ipv6()
    return socket.create_server(("", port), family=socket.AF_INET6 if both else socket.AF_INET, dualstack_ipv6=both)


def meet(host: str, port: int) -> socket.socket:
    if os.environ["RANK"] == "0":
        return listen(port).accept()[0]
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            return socket.create_connection((host, port))
        except ConnectionRefusedError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def main() -> None:
    socket.setdefaulttimeout(TIMEOUT)
    target = (os.environ["MASTER_ADDR"], int(os.environ["MASTER_PORT"]))
    try:
        link, server = meet(*target), listen(0)
        link.sendall(server.getsockname()[1].to_bytes(2, "big"))
        target = (link.getpeername()[0], int.from_bytes(link.makefile("rb").read(2), "big"))
        with socket.create_connection(target):
            server.accept()
    except OSError as error:
        sys.exit(f"no connection at {target[0]} port {target[1]}: {error} => allow all TCP ports between these nodes")
    print("both ranks reach each other")


if __name__ == "__main__":
    main()
