#!/usr/bin/env python3
"""A provider of machines for muster: `provider.py STATE_FILE PROGRAM`. Here a machine is a process that runs PROGRAM; for a
cloud, call its API or command line in `launch`, `terminate` and `instances`. docs/providers.md explains each field."""
import hashlib, json, os, signal, subprocess, sys, time

STATE, PROGRAM = sys.argv[1:3]
OFFER = {"name": "small", "cpu_milli": 2000, "memory_bytes": 4 << 30, "price_microdollars_per_hour": 50_000, "boot_ms": 1000}
BOOT = '''now() { cut -d. -f1 /proc/uptime; }; echo $(($(now) + LIFE)) >"$END"  # its own end first; its node pushes that forward
(while [ $(now) -lt $(cat "$END") ] && kill -0 $$; do sleep 1; done 2>&-; kill 0) & exec "$@"'''
signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # no zombies

class Refused(Exception): pass  # kind, message

def launch(order):
    token, digest = order["client_token"], hashlib.sha256(json.dumps(order, sort_keys=True).encode()).hexdigest()
    if order["offer"] != OFFER["name"]: raise Refused("invalid", f"there is no offer {order['offer']}, only small")
    if token not in machines:
        life, end = order["end_after_ms"] // 1000 or 3600, f"{STATE}.{token}.end"
        variables = {**os.environ, "LIFE": str(life), "END": end, "MUSTER_SELF_END": f"{life}s", "MUSTER_SELF_END_FILE": end, **dict(order["variables"])}
        process = subprocess.Popen(["sh", "-c", BOOT, "sh", PROGRAM, *order["arguments"]], env=variables, start_new_session=True,
                                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        machines[token] = {"id": str(process.pid), "client_token": token, "offer": order["offer"], "digest": digest,
                           "tags": order["tags"], "launched_at": int(time.time() * 1000)}
        with open(STATE + ".next", "w") as file: json.dump(machines, file)
        os.replace(STATE + ".next", STATE)
    if machines[token]["digest"] != digest: raise Refused("invalid", f"the token {token} has launched something else")
    return {"launched": next(one for one in instances() if one["client_token"] == token)}

def instances():
    return [{**one, "state": "running" if os.path.exists(f"/proc/{one['id']}/exe") else "ended"} for one in machines.values()]

def terminate(id):
    found = [one for one in instances() if one["id"] == id]
    if not found: raise Refused("unknown", f"no instance {id} was launched here")
    if found[0]["state"] == "running": os.killpg(int(id), signal.SIGTERM)
    return "terminated"

def answer(call):
    name, given = next(iter(call.items())) if isinstance(call, dict) else (call, {})
    return {"offers": lambda: {"offers": [OFFER]}, "launch": lambda: launch(given), "list": lambda: {"instances": instances()},
            "terminate": lambda: terminate(given["instance"]), "console": lambda: {"console": ""}, "check": lambda: {"checks": []}}[name]()

machines = json.load(open(STATE)) if os.path.exists(STATE) else {}
for line in sys.stdin:
    question = json.loads(line)
    try:
        if question["version"] != 1: raise Refused("invalid", "this provider speaks version 1 of the protocol")
        outcome = {"ok": answer(question["call"])}
    except Refused as refused: outcome = {"failed": dict(zip(("kind", "message"), refused.args))}
    print(json.dumps({"version": 1, "id": question["id"], "outcome": outcome}), flush=True)
