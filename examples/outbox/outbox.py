"""Sends a message if and only if a SQLite transaction commits, although the two share no commit.

The transaction inserts the message into an outbox table, with a random id. A relay sends each row with that
id as its deduplication id, and then deletes the row. If the relay dies between the two steps, it sends the
row again, and the queue drops the copy.
"""

import contextlib
import sqlite3
import tempfile
import uuid
from collections.abc import Callable
from pathlib import Path

import peerq

# The queue would refuse a larger body at every try, and so hold up all later rows. The table refuses it
# first, which rolls its transaction back.
BODY_BYTES_MAX = 1_000_000

SCHEMA = f"""
    CREATE TABLE IF NOT EXISTS orders (item TEXT NOT NULL, quantity INTEGER CHECK (quantity > 0));
    CREATE TABLE IF NOT EXISTS outbox (id TEXT NOT NULL UNIQUE,
        body TEXT NOT NULL CHECK (length(CAST(body AS BLOB)) <= {BODY_BYTES_MAX}));"""


def open_database(directory: Path) -> sqlite3.Connection:
    database = sqlite3.connect(directory / "shop.sqlite")
    database.executescript(SCHEMA)
    return database


def open_shipments(service: peerq.Service) -> peerq.Queue:
    # The window must be longer than the relay can be down.
    return service.queue("shipments", deduplication_window="24h", max_receives=5,
                         max_message_size=BODY_BYTES_MAX)


def place_order(database: sqlite3.Connection, item: str, quantity: int) -> None:
    with database:  # both rows or neither
        # A rowid would not do: SQLite reuses it after a delete, and the queue would drop the new message.
        database.execute("INSERT INTO outbox VALUES (?, ?)", (uuid.uuid4().hex, f"ship {quantity} {item}"))
        database.execute("INSERT INTO orders VALUES (?, ?)", (item, quantity))


def relay(database: sqlite3.Connection, shipments: peerq.Queue,
          after_send: Callable[[peerq.Sent], object] = lambda _: None) -> None:
    """Call it after each commit, and when the application starts."""
    for row_id, body in database.execute("SELECT id, body FROM outbox ORDER BY rowid").fetchall():
        sent = shipments.send(body, deduplication_id=row_id)
        after_send(sent)
        with database:
            database.execute("DELETE FROM outbox WHERE id = ?", (row_id,))


def interrupt(sent: peerq.Sent) -> None:
    raise InterruptedError("the relay dies before it deletes the row")


def demonstrate(database: sqlite3.Connection, shipments: peerq.Queue) -> None:
    place_order(database, "apples", 3)
    place_order(database, "pears", 2)
    with contextlib.suppress(sqlite3.IntegrityError):
        place_order(database, "plums", 0)  # It is rolled back, and so is its message.

    with contextlib.suppress(InterruptedError):
        relay(database, shipments, after_send=interrupt)
    sends: list[peerq.Sent] = []
    relay(database, shipments, after_send=sends.append)

    shipments.work(lambda message: print(message.text), idle_timeout=0)
    copies = sum(sent.deduplicated for sent in sends)
    print(f"{shipments.statistics().deleted} orders shipped, {copies} duplicate dropped")


def main() -> None:
    with tempfile.TemporaryDirectory() as directory, peerq.open(Path(directory, "shop.peerq")) as service:
        with contextlib.closing(open_database(Path(directory))) as database:
            demonstrate(database, open_shipments(service))


if __name__ == "__main__":
    main()
