"""A mock of EC2's instance metadata service, which requires IMDSv2 as muster's instances do."""

from __future__ import annotations

import json
from http.server import BaseHTTPRequestHandler
from typing import Any

import network

INSTANCE_ID = "i-0123456789abcdef0"
ZONE = "eu-west-1a"
SESSION = "session-token"


def documents(user_data: str) -> dict[str, Any]:
    mac, address = network.mac("instance"), network.address("instance")
    identity = {"instanceId": INSTANCE_ID, "region": ZONE[:-1], "availabilityZone": ZONE}
    return {
        "user-data": user_data,
        "dynamic": {"instance-identity": {"document": json.dumps(identity)}},
        "meta-data": {
            "instance-id": INSTANCE_ID,
            "local-hostname": f"ip-{address.replace('.', '-')}.eu-west-1.compute.internal",
            "local-ipv4": address,
            "placement": {"availability-zone": ZONE},
            "network": {"interfaces": {"macs": {mac: {"device-number": "0", "mac": mac, "local-ipv4s": address}}}},
        },
    }


def handler(user_data: str) -> type[BaseHTTPRequestHandler]:
    class Metadata(BaseHTTPRequestHandler):
        def do_PUT(self) -> None:
            is_valid = self.path == "/latest/api/token" and "X-aws-ec2-metadata-token-ttl-seconds" in self.headers
            self.answer(200 if is_valid else 400, SESSION if is_valid else "")

        def do_GET(self) -> None:
            if self.headers["X-aws-ec2-metadata-token"] != SESSION:
                return self.answer(401)
            found: Any = documents(user_data)
            # The first part of a path is the API's version.
            for part in self.path.strip("/").split("/")[1:]:
                if not isinstance(found, dict) or part not in found:
                    return self.answer(404)
                found = found[part]
            if isinstance(found, dict):
                found = "\n".join(name + "/" * isinstance(value, dict) for name, value in found.items())
            self.answer(200, found)

        def answer(self, status: int, text: str = "") -> None:
            self.send_response(status)
            self.send_header("Content-Length", str(len(text.encode())))
            self.end_headers()
            self.wfile.write(text.encode())

        def log_message(self, format: str, *args: object) -> None:
            pass

    return Metadata
