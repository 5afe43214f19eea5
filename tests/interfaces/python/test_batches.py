"""What the end of a batch's `with` block does with the messages that a loop did not reach."""

import asyncio
import contextlib
import itertools
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from support import PATIENCE, JobsCase

import peerq

Block = Callable[[peerq.Batch], object]


def up_to_b(messages) -> None:
    for message in messages:
        if message.text == "b":
            break


def read_all(messages) -> list[str]:
    return [message.text for message in messages]


def break_before(messages, count: int) -> None:
    for number, message in enumerate(messages):
        if number == count:
            break
        assert message.body


def with_inner_loops(batch: peerq.Batch, last: str) -> None:
    for message in batch:
        assert message in batch and any(batch)
        if last != "d":
            list(batch)
        if message.text == last:
            return


def shared_by_threads(batch: peerq.Batch) -> None:
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(list, [iter(batch)] * 4))


class Loops(JobsCase):
    options = {"max_receives": 1}

    def fill(self) -> peerq.Batch:
        self.jobs.purge()
        self.jobs.send_batch(list("abcd"))
        return self.jobs.receive_batch(4)

    def texts(self, status: str) -> str:
        return "".join(sorted(job.text for job in self.jobs.list(status)))

    def check(self, block: Block, ready: str, parked: str = "", is_quiet: bool = True) -> None:
        """One attempt would park a message, so the ready ones have used none."""
        def plain() -> None:
            with self.fill() as batch:
                block(batch)

        async def asynchronous() -> None:
            async with self.fill() as batch:
                block(batch)

        for run in (plain, lambda: asyncio.run(asynchronous())):
            with self.assertRaises(ZeroDivisionError) if parked else contextlib.nullcontext():
                with mock.patch("peerq._message.warn") as warn:
                    run()
            self.assertEqual(warn.called, not is_quiet)
            self.assertEqual([self.texts(status) for status in ("ready", "parked", "in_flight")],
                             [ready, parked, ""])

    def test_what_a_loop_did_not_reach_is_released(self) -> None:
        kept = []
        cases: dict[str, tuple[Block, str]] = {
            "break": (up_to_b, "cd"),
            "next": (lambda batch: next(iter(batch)).text, "bcd"),
            "a kept iterator": (lambda batch: kept.append(loop := iter(batch)) or next(loop).text, "bcd"),
            "islice": (lambda batch: read_all(itertools.islice(batch, 3)), "d"),
            "zip": (lambda batch: [each.text for _, each in zip([1], batch)], "bcd"),
            "a map that never runs": (lambda batch: map(print, batch), "abcd"),
            "reversed": (lambda batch: up_to_b(reversed(batch)), "a"),
            "a slice": (lambda batch: list(batch[:2]), "cd"),
            "break in a slice": (lambda batch: (batch[0].text, up_to_b(batch[1:])), "cd"),
            "after a search": (lambda batch: (any(batch), batch[-1], up_to_b(batch)), "cd"),
            "an explicit release": (lambda batch: (list(batch), up_to_b(batch), batch[2:].release()), "cd"),
            "around other loops": (lambda batch: with_inner_loops(batch, "b"), "cd"),
            "break before the first": (lambda batch: break_before(batch, 0), "abcd"),
            "break before the third": (lambda batch: break_before(batch, 2), "cd"),
            "break before the last": (lambda batch: break_before(batch, 3), "d"),
            "a copy": (lambda batch: up_to_b(list(batch)), "cd"),
            "a slice of a copy": (lambda batch: read_all(list(batch)[1:3]), "ad"),
            "a sorted copy": (lambda batch: up_to_b(sorted(batch, key=lambda each: each.id)[::-1]), "a"),
            "the fields of a copy": (lambda batch: [each.attributes for each in tuple(batch)[:1]], "bcd"),
            "indexes": (lambda batch: up_to_b(batch[index] for index in range(4)), "cd"),
            "the first index": (lambda batch: batch[0].text, "bcd"),
            "after a copy": (lambda batch: (list(batch), up_to_b(batch)), "cd"),
            "after the ids": (lambda batch: ([each.id for each in batch], up_to_b(batch)), "cd"),
            "a copy after the ids": (lambda batch: ([each.id for each in batch], up_to_b([*batch])), "cd"),
        }
        for name, (block, ready) in cases.items():
            with self.subTest(name):
                self.check(block, ready)

    def test_other_blocks_delete_the_whole_batch(self) -> None:
        cases: dict[str, Block] = {
            "no loop": len,
            "only the newest": lambda batch: batch[-1].text,
            "in": lambda batch: batch[0] in batch,
            "a whole loop": list,
            "reversed": lambda batch: list(reversed(batch)),
            "after a search": lambda batch: (any(batch), list(batch)),
            "indexes after a search": lambda batch: (any(batch), [batch[index] for index in range(4)]),
            "around searches": lambda batch: with_inner_loops(batch, "d"),
            "in slices": lambda batch: (list(batch[:2]), list(batch[2:])),
            "threads": shared_by_threads,
            "a whole copy": lambda batch: read_all(sorted(batch, key=lambda each: each.id)),
            "all indexes": lambda batch: read_all(batch[index] for index in range(4)),
            "a filter": lambda batch: read_all([each for each in batch if each.id == batch[1].id]),
            "the newest of each group": lambda batch: read_all({it.group_id: it for it in batch}.values()),
            "a sample": lambda batch: [each.text for number, each in enumerate(batch) if number == 2],
            "zip": lambda batch: [each.text for _, each in zip(range(4), batch)],
            "a search after the work": lambda batch: (read_all(batch), any(each.id for each in batch)),
            "the first again": lambda batch: (read_all(batch), next(iter(batch)).text, batch[0].text),
            "an explicit ack": lambda batch: (up_to_b(batch), batch.ack()),
            "an ack before a search": lambda batch: (list(batch), batch.ack(), any(batch)),
        }
        for name, block in cases.items():
            with self.subTest(name):
                self.check(block, "")

    def test_a_partial_loop_over_bodies_that_were_all_read_releases_the_rest_with_a_warning(self) -> None:
        self.check(lambda batch: (read_all(batch), up_to_b(batch)), "cd", is_quiet=False)
        self.check(lambda batch: (read_all(batch), break_before(batch, 2)), "cd", is_quiet=False)
        self.check(lambda batch: (read_all(batch), up_to_b(batch), batch[2:].release()), "cd")

    def test_an_exception_fails_only_what_the_loop_reached(self) -> None:
        self.check(lambda batch: [1 / (message.text != "b") for message in list(batch) and batch], "cd", "ab")
        self.check(lambda batch: [1 / (message.text != "b") for message in batch], "cd", "ab")
        self.check(lambda batch: [1 / (message.text != "b") for message in list(batch)], "cd", "ab")
        self.check(lambda batch: [1 / (2 - number) for number, _ in enumerate(batch)], "d", "abc")

    def test_an_exception_before_the_first_message_fails_all(self) -> None:
        self.check(lambda batch: 1 / 0, "", "abcd")
        self.check(lambda batch: (iter(batch), 1 / 0), "", "abcd")

    def test_a_transaction_takes_only_what_the_loop_gave_it(self) -> None:
        with self.service.transaction() as transaction, self.fill() as batch:
            transaction.ack(next(iter(batch)))
        self.assertEqual((self.texts("ready"), self.jobs.statistics().deleted), ("bcd", 1))

    def test_the_rest_of_a_group_that_a_reject_parks_is_not_deleted(self) -> None:
        for poison, marked, left in (("park_group", "bc", "bc"), ("skip", "", "b")):
            steps = self.service.queue(poison, type="fifo", poison=poison)
            steps.send_batch([*(peerq.Outgoing(text, group_id="g") for text in "abc"),
                              peerq.Outgoing("d", group_id="h")])
            with steps.receive_batch(4) as batch:
                self.assertEqual(read_all(batch), list("abcd"))
                batch[1].reject("unreadable")
                self.assertEqual("".join(each.text for each in batch if each.group_parked), marked)
            self.assertEqual("".join(sorted(job.text for job in steps.list())), left)

    def test_a_fifo_group_keeps_its_order(self) -> None:
        ordered = self.service.queue("ordered", type="fifo", retry_base=0.01)
        ordered.send_batch(list("abcd"), group_id="g")
        with self.assertRaises(KeyError), ordered.receive_batch(4) as batch:
            up_to_b(batch)
            raise KeyError
        with ordered.receive_batch(4, wait=PATIENCE) as batch:
            up_to_b(batch)
        self.assertEqual([(each.text, each.receive_count) for each in batch],
                         [("a", 2), ("b", 1), ("c", 1), ("d", 1)])
        self.assertEqual([(each.text, each.receive_count) for each in ordered.receive_batch(4)],
                         [("c", 1), ("d", 1)])


if __name__ == "__main__":
    unittest.main()
