#!/usr/bin/env python3
"""Takes the named measurements of the suite `links` side by side, and prints lines "NAME.FIGURE NUMBER".

A measurement that fails is reported on standard error, and has no figures.
"""

import argparse
import http.server
import json
import socketserver
import ssl
import sys
import threading
import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/harness"))

from rig import Process, eventually, wait_until  # noqa: E402
from slow_link import runner, scenarios  # noqa: E402
from slow_link.network import Host, Shape, enter_sandbox  # noqa: E402
from slow_link.runner import Case, Figures  # noqa: E402
from slow_link.scenarios import DIRECTIONS, KB, LINKS, Load  # noqa: E402
from slow_link.site import PORT, QUEUE, USER, Route, Site  # noqa: E402

DEVICE_PAGE = Path(__file__).resolve().parents[2] / "docs/manual/forwarding/devices.md"
SECONDS_PER_DAY = 86_400
RESUME_SECONDS_MAX = 400
# What waits at the source of a bridge that cannot forward.
BACKLOGS = {"small": Load(500, KB), "large": Load(10, 100 * KB)}


@dataclass(frozen=True)
class Watch:
    """A state lasts for `settle` seconds, and then its bytes are counted for `window` seconds."""

    settle: int
    window: int

    def count(self, site: Site) -> Figures:
        time.sleep(self.settle)
        size, dials = site.device.bytes, len(site.device.dials)
        time.sleep(self.window)
        size, dials = site.device.bytes - size, len(site.device.dials) - dials
        return {"megabytes_per_day": size / 1e6 * SECONDS_PER_DAY / self.window, "dials": dials}


class UploadService:
    """Takes the batches of `command` over TCP, and confirms none while it is failing."""

    def __init__(self, host: Host) -> None:
        self.is_failing = False
        self.stored = 0
        service = self

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                ids = [json.loads(line)["id"] for line in iter(lambda: self.rfile.readline().strip(), b"")]
                if not service.is_failing:
                    verdicts = [json.dumps({"id": one, "verdict": "stored"}) + "\n" for one in ids]
                    self.wfile.write("".join(verdicts).encode())
                    service.stored += len(ids)

        with host.entered():
            server = socketserver.TCPServer((host.ip, PORT), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.command = f"bash -c 'exec 3<>/dev/tcp/{host.ip}/{PORT}; cat >&3; echo >&3; cat <&3'"


class WaitingBridge:
    """A bridge that has forwarded one message, and is now "idle", "refused", "full" or "failing"."""

    def __init__(self, site: Site, direction: str, state: str, backlog: Load, *options: str) -> None:
        self._site = site
        self._state = state
        self._route = route = Route(site, direction, "standard")
        if state == "failing":
            self._service = UploadService(site.gateway if direction == "up" else site.device)
            options += ("--exec", self._service.command)
        route.send(["first"])
        self._process = route.start_bridge(*options)
        # The bridge must be the first to open the device's directory, so that it becomes the host.
        eventually(lambda: site.device.bytes > 0 or not self._process.is_running())
        eventually(lambda: not self._process.is_running() or self._forwarded() == 1)
        self.check()
        if state == "refused":
            site.call(site.hub, "user", "remove", USER)
        elif state == "full":
            site.call(route.target, "queue", "update", QUEUE, "--max-messages", "1")
        elif state == "failing":
            self._service.is_failing = True
        if state != "idle":
            route.send(site.bodies(backlog.count, backlog.size))

    def _forwarded(self) -> int:
        return self._site.counters(self._route.source)["deleted"]

    def check(self) -> None:
        assert self._process.is_running(), f"the bridge has exited: {self._process.output()}"
        forwarded = self._forwarded()
        assert forwarded == 1, f"the bridge has forwarded {forwarded} messages instead of one"

    def resume(self) -> float:
        """Ends the state. Returns the seconds until the next message has arrived."""
        site = self._site
        if self._state == "refused":
            site.add_user()
        elif self._state == "full":
            site.call(self._route.target, "queue", "update", QUEUE, "--max-messages", "none")
        elif self._state == "failing":
            self._service.is_failing = False
        else:
            self._route.send(["second"])
        began = time.monotonic()
        if self._state == "failing":
            assert eventually(lambda: self._service.stored > 1, RESUME_SECONDS_MAX), "it did not resume"
        else:
            site.start_consumer(self._route.target).wait_for(2, RESUME_SECONDS_MAX)
        return time.monotonic() - began


def count_bridge(site: Site, watch: Watch, direction: str, state: str, backlog: Load = BACKLOGS["small"],
                 options: tuple[str, ...] = ()) -> Figures:
    bridge = WaitingBridge(site, direction, state, backlog, *options)
    figures = watch.count(site)
    bridge.check()
    return figures


def resume_bridge(site: Site, watch: Watch, direction: str, state: str) -> Figures:
    bridge = WaitingBridge(site, direction, state, BACKLOGS["small"])
    time.sleep(watch.settle)
    bridge.check()
    return {"seconds": bridge.resume()}


def count_curl_recipe(site: Site, watch: Watch) -> Figures:
    """The manual's script has large messages for an HTTPS service that answers 503 to their headers."""
    was_asked = threading.Event()

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def handle_expect_100(self) -> bool:
            was_asked.set()
            self.send_error(503)
            return False

        def log_message(self, format: str, *arguments: object) -> None:
            pass

    route = Route(site, "up", "standard")
    directory = site.directory
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(directory / "hub.crt", directory / "hub.key")
    with site.gateway.entered():
        server = socketserver.TCPServer((site.gateway.ip, PORT), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    (directory / "upload.sh").write_text(DEVICE_PAGE.read_text().split("#!/bin/sh\n")[1].split("END\n")[0])
    route.send(site.bodies(BACKLOGS["large"].count, BACKLOGS["large"].size))
    url = f"https://{site.gateway.ip}:{PORT}/"
    bridge = route.start_bridge("--exec", f"sh upload.sh --noproxy '*' --cacert hub.crt {url}")
    wait_until(was_asked.is_set, "curl to connect")
    figures = watch.count(site)
    assert bridge.is_running(), f"the bridge has exited: {bridge.output()}"
    return figures


def count_mosquitto(site: Site, watch: Watch) -> Figures:
    """An idle bridge between two brokers, with TLS and a keep-alive of 60 s."""
    site.make_certificate()
    hub = site.gateway

    def start(host: Host, name: str, *lines: str) -> Process:
        site.write(f"{name}.conf", "\n".join(["user root", *lines, ""]))
        with host.entered():
            broker = site.spawn(["mosquitto", "-c", f"{name}.conf"], name)
        broker.wait_for(" running")
        return broker

    central = start(hub, "hub", f"listener {PORT} {hub.ip}", "certfile hub.crt", "keyfile hub.key",
                    "allow_anonymous true")
    start(site.device, "device", "connection hub", f"address {hub.ip}:{PORT}", "bridge_cafile hub.crt",
          f"topic {QUEUE} both 1", "keepalive_interval 60")
    central.wait_for("New bridge connected")
    figures = watch.count(site)
    assert figures["dials"] == 0 and figures["megabytes_per_day"] > 0, "mosquitto did not stay connected"
    return figures


def all_cases(is_quick: bool) -> dict[str, Case]:
    """The longest come first."""
    # The windows begin between two pings of a minute, so that none is at their edges.
    watch = Watch(90, 120) if is_quick else Watch(630, 600)
    metered = LINKS["1mbit"]
    cases = {"mosquitto": Case(metered, partial(count_mosquitto, watch=watch))}
    cases["day_up_failing-curl"] = Case(metered, partial(count_curl_recipe, watch=watch))
    for direction in DIRECTIONS:
        count = partial(count_bridge, watch=watch, direction=direction)
        pinging = partial(count, state="idle", options=("--keep-alive", "60s"))
        cases[f"keep-alive_{direction}"] = Case(metered, pinging)
        for state in "idle", "refused", "full", "failing":
            cases[f"day_{direction}_{state}"] = Case(metered, partial(count, state=state))
            resume = partial(resume_bridge, watch=watch, direction=direction, state=state)
            cases[f"resume_{direction}_{state}"] = Case(metered, resume)
        for state in "full", "failing":
            large = partial(count, state=state, backlog=BACKLOGS["large"])
            cases[f"day_{direction}_{state}-large"] = Case(metered, large)
    for link, shape in LINKS.items():
        cases[f"login_{link}"] = Case(shape, scenarios.log_in)
        for direction in DIRECTIONS:
            for name, load in scenarios.loads_of(link, is_quick).items():
                forward = partial(scenarios.forward, direction=direction, load=load)
                copy = partial(scenarios.copy_with_tls, direction=direction, load=load)
                cases[f"time_{link}_{direction}_{name}"] = Case(shape, forward)
                cases[f"copy_{link}_{direction}_{name}"] = Case(shape, copy)
    for role in "leader", "follower":
        isolate = partial(scenarios.fail_over, fault="isolated", role=role)
        cases[f"balanced_{role}"] = Case(Shape(), isolate, peers=3)
    return cases


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    runner.add_options(parser)
    parser.add_argument("--quick", action="store_true", help="smaller backlogs and shorter watches")
    parser.add_argument("names", nargs="+", choices=list(all_cases(False)), metavar="NAME")
    options = parser.parse_args()
    cases = {name: case for name, case in all_cases(options.quick).items() if name in options.names}
    try:
        enter_sandbox()
    except OSError as error:
        sys.exit(f"links: {error}")
    for outcome in runner.run_cases(cases, options):
        if outcome.failure or sys.stderr.isatty():
            print(outcome, file=sys.stderr)
        for figure, value in outcome.figures.items():
            print(f"{outcome.name}.{figure} {value:.6f}", flush=True)


if __name__ == "__main__":
    main()
