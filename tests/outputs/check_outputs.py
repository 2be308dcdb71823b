#!/usr/bin/python3 -B
"""check_outputs.py BUILD [--record]: voldctl and gluster print what they printed for the same answers of voldmgmt.

A stand-in for voldmgmt gives the answers in answers.json. They are of a real cluster that has lost one of three nodes,
with a replica 3 volume and a plain one whose removal of a brick waits for its commit. --record rewrites outputs.txt.
"""

import difflib
import http.server
import json
import os
import socketserver
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

HERE = Path(__file__).resolve().parent
COMMANDS = ("peer status", "pool list", "volume status", "volume status all detail", "volume status all clients",
            "volume status plain tasks", "volume heal vol info", "volume heal vol info summary",
            "volume rebalance plain status", "volume profile vol info cumulative", "volume top vol write",
            "volume ok-to-stop 127.0.0.2")
PROGRAMS = ("bin/voldctl", "bin/voldctl --json", "compat/gluster", "compat/gluster --xml")


def outputs(build, answer):
    class Daemon(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = json.dumps(answer(self.path)).encode()
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    with tempfile.TemporaryDirectory() as work, \
            socketserver.ThreadingUnixStreamServer(f"{work}/voldmgmt.socket", Daemon) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        places = {f"VOLDFS_{kind}_DIR": work for kind in ("RUN", "STATE", "CONF")}
        for line in (f"{program} {command}" for command in COMMANDS for program in PROGRAMS):
            done = subprocess.run(line.split(), cwd=build, env=os.environ | places, capture_output=True, text=True)
            text = json.dumps(json.loads(done.stdout)) + "\n" if "--json" in line else done.stdout
            yield from f"$ {line}\n{text}{done.stderr}exit {done.returncode}\n".splitlines(keepends=True)
        server.shutdown()


if __name__ == "__main__":
    recorded = HERE / "outputs.txt"
    found = list(outputs(sys.argv[1], json.loads((HERE / "answers.json").read_text()).get))
    if "--record" in sys.argv:
        recorded.write_text("".join(found))
    sys.exit("".join(difflib.unified_diff(recorded.read_text().splitlines(keepends=True), found)) or None)
