"""What the end of a batch's `with` block does with the messages that a loop did not reach."""

import asyncio
import contextlib
import itertools
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from support import PATIENCE, Case

import peerq

Block = Callable[[peerq.Batch], object]


def up_to_b(messages) -> None:
    for message in messages:
        if message.text == "b":
            break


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


class Loops(Case):
    def setUp(self) -> None:
        super().setUp()
        self.service = self.open()
        self.jobs = self.service.queue("jobs", visibility_timeout="1h", max_receives=1)

    def fill(self) -> peerq.Batch:
        self.jobs.purge()
        self.jobs.send_batch(list("abcd"))
        return self.jobs.receive_batch(4)

    def texts(self, status: str) -> str:
        return "".join(sorted(job.text for job in self.jobs.list(status)))

    def check(self, block: Block, ready: str, parked: str = "", is_refused: bool = False) -> None:
        """One attempt would park a message, so the ready ones have used none."""
        def plain() -> None:
            with self.fill() as batch:
                block(batch)

        async def asynchronous() -> None:
            async with self.fill() as batch:
                block(batch)

        for run in (plain, lambda: asyncio.run(asynchronous())):
            error = peerq.InvalidArgument if is_refused else ZeroDivisionError
            with self.assertRaises(error) if parked or is_refused else contextlib.nullcontext():
                run()
            self.assertEqual([self.texts(status) for status in ("ready", "parked", "in_flight")],
                             [ready, parked, ""])

    def test_what_a_loop_did_not_reach_is_released(self) -> None:
        kept = []
        cases: dict[str, tuple[Block, str]] = {
            "break": (up_to_b, "cd"),
            "next": (lambda batch: next(iter(batch)), "bcd"),
            "a kept iterator": (lambda batch: kept.append(loop := iter(batch)) or next(loop), "bcd"),
            "islice": (lambda batch: list(itertools.islice(batch, 3)), "d"),
            "zip": (lambda batch: list(zip([1], batch)), "bcd"),
            "a map that never runs": (lambda batch: map(print, batch), "abcd"),
            "reversed": (lambda batch: up_to_b(reversed(batch)), "a"),
            "a slice": (lambda batch: list(batch[:2]), "cd"),
            "break in a slice": (lambda batch: (batch[0], up_to_b(batch[1:])), "cd"),
            "after a search": (lambda batch: (any(batch), batch[-1], up_to_b(batch)), "cd"),
            "an explicit release": (lambda batch: (list(batch), up_to_b(batch), batch[2:].release()), "cd"),
            "around other loops": (lambda batch: with_inner_loops(batch, "b"), "cd"),
        }
        for name, (block, ready) in cases.items():
            with self.subTest(name):
                self.check(block, ready)

    def test_other_blocks_delete_the_whole_batch(self) -> None:
        cases: dict[str, Block] = {
            "no loop": len,
            "only the newest": lambda batch: batch[-1],
            "in": lambda batch: batch[0] in batch,
            "a whole loop": list,
            "reversed": lambda batch: list(reversed(batch)),
            "after a search": lambda batch: (any(batch), list(batch)),
            "indexes after a search": lambda batch: (any(batch), [batch[index] for index in range(4)]),
            "around searches": lambda batch: with_inner_loops(batch, "d"),
            "in slices": lambda batch: (list(batch[:2]), list(batch[2:])),
            "threads": shared_by_threads,
            "an explicit ack": lambda batch: (up_to_b(batch), batch.ack()),
            "an ack before a search": lambda batch: (list(batch), batch.ack(), any(batch)),
        }
        for name, block in cases.items():
            with self.subTest(name):
                self.check(block, "")

    def test_a_partial_loop_after_a_whole_one_is_refused_and_loses_nothing(self) -> None:
        cases: dict[str, tuple[Block, str]] = {
            "break": (lambda batch: (list(batch), up_to_b(batch)), "cd"),
            "next": (lambda batch: (list(batch), next(iter(batch))), "bcd"),
            "two searches": (lambda batch: (list(batch), any(batch), any(batch)), "bcd"),
            "after slices": (lambda batch: (list(batch[:2]), list(batch[2:]), any(batch)), "bcd"),
        }
        for name, (block, ready) in cases.items():
            with self.subTest(name):
                self.check(block, ready, is_refused=True)

    def test_an_exception_fails_only_what_the_loop_reached(self) -> None:
        self.check(lambda batch: [1 / (message.text != "b") for message in list(batch) and batch], "cd", "ab")
        self.check(lambda batch: [1 / (message.text != "b") for message in batch], "cd", "ab")

    def test_an_exception_before_the_first_message_fails_all(self) -> None:
        self.check(lambda batch: 1 / 0, "", "abcd")
        self.check(lambda batch: (iter(batch), 1 / 0), "", "abcd")

    def test_a_transaction_takes_only_what_the_loop_gave_it(self) -> None:
        with self.service.transaction() as transaction, self.fill() as batch:
            transaction.ack(next(iter(batch)))
        self.assertEqual((self.texts("ready"), self.jobs.statistics().deleted), ("bcd", 1))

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
