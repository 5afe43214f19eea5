"""What users do over a slow link, with default options. Each returns figures or fails an assertion."""

from __future__ import annotations

import random
import socket
import ssl
import subprocess
import sys
import threading
import time
from dataclasses import dataclass
from pathlib import Path

from relay import Relay
from rig import PATIENCE, ROOT, Process, eventually, wait_until

from .network import Shape
from .runner import Figures
from .site import PORT, QUEUE, USER, Access, Consumer, Route, Site, addresses, check_delivery

KB = 1024
LINKS = {
    "2g": Shape(50_000, 0.6, 24 * KB),
    "20kbit": Shape(20_000, 0.6, 16 * KB),
    "1mbit": Shape(1_000_000, 0.1, 64 * KB),
    "rtt3s": Shape(1_000_000, 3, 384 * KB),
    "lossy": Shape(50_000, 0.6, 24 * KB, loss=0.05),
}
BACKLOG_MESSAGES = {"2g": 400, "20kbit": 200, "1mbit": 4000, "rtt3s": 2000, "lossy": 200}
DIRECTIONS = ["up", "down"]
# A client needs one connection, and may try each peer a few times in its search for the leader.
DIALS_MAX = 15
BATCH_RECEIVER = f"""
import contextlib, json, peerq, sys

hub = peerq.connect(sys.argv[1], user="{USER}", key_file="device.key", tls_authority="hub.crt")
queue = hub.open_queue("{QUEUE}")
while True:
    with contextlib.suppress(peerq.Timeout, peerq.OutcomeUnknown, peerq.LeaseExpired, peerq.StaleReceipt):
        for message in queue.receive_batch(100, wait=1):
            print(json.dumps(dict(id=str(message.id), body=message.body.decode())), flush=True)
            message.ack()
"""


@dataclass(frozen=True)
class Load:
    count: int
    size: int
    queue_type: str = "fifo"  # with one group

    @property
    def bytes(self) -> int:
        return self.count * self.size


def loads_of(link: str, is_quick: bool) -> dict[str, Load]:
    count = BACKLOG_MESSAGES[link] // (4 if is_quick else 1)
    return {"fifo": Load(count, KB), "standard": Load(count, KB, "standard"), "large": Load(1, 200 * KB)}


def time_limit(shape: Shape, load: Load) -> float:
    """Several times what TCP needs, so that only a lack of progress exceeds it."""
    return PATIENCE + 40 * shape.round_trip + shape.seconds_for(load.bytes) * (10 if shape.loss else 3)


def check_target(site: Site, target: Access, consumer: Consumer, sent: list[str], is_ordered: bool) -> None:
    consumer.wait_for(site.counters(target)["sent"])
    check_delivery(sent, list(consumer.bodies.values()), is_ordered)


def await_success(site: Site, bridge: Process, consumer: Consumer, load: Load) -> None:
    limit = time_limit(site.shape, load)
    has_ended = eventually(lambda: not bridge.is_running(), limit)
    outcome = f"exited with {bridge.status()}" if has_ended else f"did not finish in {limit:.0f} s"
    assert bridge.status() == 0, (f"the bridge {outcome}; {len(consumer.bodies)} of {load.count} arrived, "
                                  f"with {site.device.bytes} bytes and {len(site.device.dials)} dials")


def forward(site: Site, direction: str, load: Load, has_outage: bool = False) -> Figures:
    """A bridge drains a backlog. The seconds run from its start until the last message has arrived."""
    route = Route(site, direction, load.queue_type)
    sent = site.bodies(load.count, load.size)
    route.send(sent)
    consumer = site.start_consumer(route.target)
    began = time.monotonic()
    bridge = route.start_bridge("--until-empty")
    if has_outage:
        generator = random.Random(site.seed)
        bytes_before = load.bytes * generator.uniform(0.2, 0.8)
        wait_until(lambda: site.device.bytes > bytes_before, "the transfer to begin")
        site.device.is_offline = True
        time.sleep(generator.uniform(5, 45))
        site.device.is_offline = False
    await_success(site, bridge, consumer, load)
    check_target(site, route.target, consumer, sent, load.queue_type == "fifo")
    deleted = site.counters(route.source)["deleted"]
    assert deleted == load.count, f"the source has deleted {deleted} of {load.count}"
    return {"seconds": consumer.last_arrival - began, "bytes": site.device.bytes,
            "dials": len(site.device.dials)}


def upload_to_cluster(site: Site, load: Load) -> Figures:
    """A bridge that knows three addresses does not take its own upload for a dead server."""
    figures = forward(site, "up", load)
    assert figures["dials"] <= DIALS_MAX, f"the bridge dialled {figures['dials']} times"
    assert "stalled" not in (site.directory / "bridge.log").read_text(), "it called itself stalled"
    return figures


def consume(site: Site, load: Load) -> Figures:
    """A consumer asks for more than the link carries during one call. No message may use up its attempts."""
    site.start_hub()
    site.call(site.hub, "queue", "create", QUEUE, "--max-receives", "3")
    sent = site.bodies(load.count, load.size)
    site.call(site.hub, "send", QUEUE, input="\n".join(sent))
    began = time.monotonic()
    # The tool chooses its own batch sizes, so this takes the C library of its build, through Python.
    library = Path(site.tool_path).parents[1] / "lib/bindings/c/libpeerq_c.so"
    assert library.exists(), f"{library} is not built"
    package = ROOT / "lib/bindings/python"
    command = ["env", f"PEERQ_LIBRARY={library}", f"PYTHONPATH={package}", sys.executable, "-B", "-c",
               BATCH_RECEIVER, addresses(site.peers)]
    with site.device.entered():
        consumer = Consumer(site.spawn(command, "consumer", stdout=subprocess.PIPE))
    consumer.wait_for(load.count, time_limit(site.shape, load))
    check_delivery(sent, list(consumer.bodies.values()), is_ordered=False)
    eventually(lambda: site.counters(site.hub)["deleted"] == load.count)
    counters = site.counters(site.hub)
    assert counters["deleted"] == load.count, f"deleted {counters['deleted']}, parked {counters['parked']}"
    return {"seconds": consumer.last_arrival - began, "bytes": site.device.bytes,
            "redelivered": counters["redelivered"]}


def fail_over(site: Site, fault: str, role: str = "leader") -> Figures:
    """The peer to which a sender has connected fails. The seconds run until its next message is stored.

    A peer that is "killed" or "unplugged" is the first of the sender's three addresses. One that is
    "isolated" loses only the other peers, and the sender can reach nothing but a load balancer.
    """
    site.start_hub()
    site.call(site.hub, "queue", "create", QUEUE)
    leader = site.leader()
    victim = next(peer for peer in site.peers if (peer is leader) == (role == "leader"))
    others = [peer for peer in site.peers if peer is not victim]
    servers = [victim, *others]
    if fault == "isolated":
        with site.gateway.entered():
            site.callback(Relay(*addresses(servers).split(","), listen=(site.gateway.ip, PORT)).close)
        servers = [site.gateway]
        for peer in site.peers:
            site.network.cut(site.device, peer)
    load = Load(2, 100)
    sent = site.bodies(load.count, load.size)
    survivor = site.at_peer(others[0])
    sender = site.start_tool(site.over_link(servers), "sender", "send", QUEUE)
    sender.tell(sent[0])
    wait_until(lambda: site.counters(survivor)["sent"] == 1, "the first message")
    time.sleep(1 + site.shape.round_trip)  # for its confirmation

    began = time.monotonic()
    if fault == "killed":
        site.servers[victim].kill()
    elif fault == "unplugged":
        victim.is_offline = True
    else:
        for peer in others:
            site.network.cut(victim, peer)
    sender.tell(sent[1])
    status = sender.wait(time_limit(site.shape, load))
    seconds = time.monotonic() - began
    assert status == 0, f"the send failed after {seconds:.0f} s: {sender.output()}"
    check_target(site, survivor, site.start_consumer(survivor), sent, is_ordered=False)
    return {"seconds": seconds, "dials": len(site.device.dials)}


def log_in(site: Site) -> Figures:
    """The tool connects, logs in and makes one call. The seconds leave out the round trip of that call."""
    site.start_hub()
    site.call(site.hub, "queue", "create", QUEUE)
    began = time.monotonic()
    listing = site.call(site.over_link(), "queue", "list")
    assert QUEUE in listing, "the queue was not listed"
    return {"seconds": time.monotonic() - began - site.shape.round_trip, "bytes": site.device.bytes}


def copy_with_tls(site: Site, direction: str, load: Load) -> Figures:
    """Copies the bodies over one TLS connection, without peerq. This also checks the link itself."""
    site.make_certificate()
    data = "".join(site.bodies(load.count, load.size)).encode()
    limit = time_limit(site.shape, load)
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(site.directory / "hub.crt", site.directory / "hub.key")
    client = ssl.create_default_context(cafile=site.directory / "hub.crt")
    arrivals: list[float] = []

    def transfer(connection: ssl.SSLSocket, sends: bool) -> None:
        site.enter_context(connection)
        if sends:
            connection.sendall(data)
        elif connection.makefile("rb").read(len(data)) == data:
            arrivals.append(time.monotonic())

    def serve() -> None:
        transfer(server.wrap_socket(listener.accept()[0], server_side=True), direction == "down")

    with site.gateway.entered():
        listener = site.enter_context(socket.create_server((site.gateway.ip, 0)))
    threading.Thread(target=serve, daemon=True).start()
    began = time.monotonic()
    with site.device.entered():
        plain = socket.create_connection(listener.getsockname(), limit)
    transfer(client.wrap_socket(plain, server_hostname=site.gateway.ip), direction == "up")
    assert eventually(lambda: bool(arrivals), limit), "the copy did not arrive"
    seconds = arrivals[0] - began
    # The handshakes of TCP and TLS take a round trip each.
    least = 2 * site.shape.round_trip + site.shape.seconds_for(len(data))
    assert seconds >= least, f"the link is too fast: {seconds:.1f} s instead of {least:.1f}"
    assert site.device.bytes > len(data) and len(site.device.dials) == 1, "the link has miscounted"
    return {"seconds": seconds, "bytes": site.device.bytes}
