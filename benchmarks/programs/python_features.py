"""Runs one job of the features suite, as ../features/interfaces.cpp does in C++, and prints what it cost."""

import sys
import time
from pathlib import Path

import peerq

LABEL_OPTIONS = {"fifo": "group_id", "topic": "subject", "unique": "unique_key"}


def receive(service: peerq.Service, queue: peerq.Queue, feature: str, left: int, batch_size: int) -> None:
    while left > 0:
        batch = queue.receive_batch(min(batch_size, left))
        bodies = [message.body for message in batch]
        if feature == "transaction":
            with service.transaction() as step:
                for message in batch:
                    step.ack(message)
                    step.send(queue, message.body)
        else:
            batch.ack()
        assert bodies, "a message was lost"
        left -= len(bodies)


def request(queue: peerq.Queue, body: bytes) -> None:
    sent = queue.send_request(body, priority=9, timeout="1m")
    message = queue.receive()
    assert message is not None, "a message was lost"
    message.done("done")
    assert queue.outcome(sent).ok, "a request failed"


def main(feature: str, folder: Path, target: str, status: str, count: int, batch_size: int) -> None:
    bodies, labels = ((folder / name).read_bytes().splitlines() for name in ("bodies", "labels"))
    option = LABEL_OPTIONS.get(feature)
    peerq.Listing  # Loads the module of the results now.
    with peerq.open(folder / "data") as service:
        queue = service.queue("standard" if feature == "topic" else target)
        send = service.topic(target).publish_batch if feature == "topic" else queue.send_batch
        began, cpu_before = time.perf_counter(), time.process_time()
        if feature == "send" or option:
            for first in range(0, count, batch_size):
                pairs = zip(bodies[first:first + batch_size], labels[first:first + batch_size])
                send([peerq.Outgoing(body, **{option: label}) if option else body for body, label in pairs])
        if feature in ("consume", "fifo", "transaction"):
            receive(service, queue, feature, count, batch_size)
        if feature == "request":
            for body in bodies:
                request(queue, body)
        if feature == "list":
            listed = sum(1 for message in queue.list(status, max_messages=count) if message.body)
            assert listed == count, "a message was lost"
        print("seconds", time.perf_counter() - began, "cpu_seconds", time.process_time() - cpu_before)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]), sys.argv[3], sys.argv[4], int(sys.argv[5]), int(sys.argv[6]))
