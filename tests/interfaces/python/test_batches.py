"""A batch settles only what the program tells it to."""

import asyncio
import contextlib
import unittest

from support import PATIENCE, JobsCase

import peerq


def enter(batch):
    with batch:
        raise AssertionError("the block has run")


def enter_async(batch):
    async def run():
        async with batch:
            raise AssertionError("the block has run")

    asyncio.run(run())


class BatchCase(JobsCase):
    options = {"max_receives": 1}  # One attempt parks a message, so the ready ones have used none.

    def fill(self, **options):
        self.jobs.purge()
        self.jobs.send_batch(list("abcd"))
        return self.jobs.receive_batch(4, **options)

    def fill_group(self):
        self.jobs = self.service.queue("ordered", type="fifo", retry_base=0.01, visibility_timeout="1h")
        self.jobs.purge()
        self.jobs.send_batch(list("abcd"), group_id="g")
        return self.jobs.receive_batch(4)

    def left(self):
        """Returns the bodies of the queue's messages, by their status."""
        found = {}
        for job in sorted(self.jobs.list(), key=lambda job: job.text):
            found[job.status] = found.get(job.status, "") + job.text
        return found

    def next_attempts(self):
        return [(each.text, each.receive_count) for each in self.jobs.receive_batch(4, wait=PATIENCE)]


class Blocks(BatchCase):
    def refuse(self, run, batch):
        self.assertRaisesRegex(TypeError, r"`with message:`.*batch\.ack\(\)", run, batch)

    def test_a_block_is_refused_and_releases_the_messages(self):
        for run in (enter, enter_async):
            for keep_alive in (False, True):
                with self.subTest(run.__name__, keep_alive=keep_alive):
                    self.refuse(run, self.fill(keep_alive=keep_alive))
                    self.assertEqual(self.left(), {"ready": "abcd"})

    def test_it_releases_only_its_own_unsettled_messages(self):
        for run in (enter, enter_async):
            batch = self.fill()
            batch[0].ack()
            batch[1].nack()
            self.refuse(run, batch[:3])
            self.assertEqual(self.left(), {"parked": "b", "ready": "c", "in_flight": "d"})

    def test_a_refused_fifo_batch_keeps_its_order_and_its_attempts(self):
        self.refuse(enter, self.fill_group())
        self.assertEqual(self.next_attempts(), [(text, 1) for text in "abcd"])

    def test_it_is_refused_even_if_nothing_can_be_released(self):
        empty, batch = self.jobs.receive_batch(4), self.fill()
        self.service.close()
        for run in (enter, enter_async):
            self.refuse(run, empty)
            self.refuse(run, batch)


class Calls(BatchCase):
    def test_a_call_settles_the_rest_whatever_was_read(self):
        for name, left in {"ack": {}, "nack": {"parked": "bcd"}, "release": {"ready": "bcd"}}.items():
            for call in (getattr(peerq.Batch, name),
                         lambda batch: asyncio.run(getattr(batch, f"{name}_async")())):
                with self.subTest(name):
                    batch = self.fill()
                    for message in list(batch):
                        with message:
                            break
                    self.assertEqual([each.queue_name for each in batch], ["jobs"] * 4)
                    call(batch)
                    self.assertEqual(self.left(), left)

    def test_gathered_blocks_settle_each_message_by_its_own_result(self):
        async def process(message):
            async with message:
                await asyncio.sleep(0)
                assert message.text != "b"

        async def run(batch):
            await asyncio.gather(*map(process, batch), return_exceptions=True)
            await batch.ack_async()

        asyncio.run(run(self.fill()))
        self.assertEqual(self.left(), {"parked": "b"})

    def test_the_rest_of_a_fifo_batch_is_released_after_a_failure(self):
        batch = self.fill_group()
        with self.assertRaises(ZeroDivisionError):
            try:
                for message in batch:
                    with message:
                        1 / (message.text != "b")
            finally:
                batch.release()
        self.assertEqual(self.next_attempts(), [("b", 2), ("c", 1), ("d", 1)])

    def test_an_ack_leaves_the_messages_of_an_open_transaction_to_it(self):
        results = self.service.queue("results")
        for ack in (peerq.Batch.ack, lambda batch: asyncio.run(batch.ack_async())):
            batch = self.fill()
            with self.service.transaction() as transaction:
                transaction.ack(batch[0])
                transaction.send(results, "a")
                ack(batch)
                self.assertEqual(self.left(), {"in_flight": "a"})
            self.assertEqual((self.left(), results.purge()), ({}, 1))

    def test_a_transaction_that_fails_returns_what_an_ack_has_left_to_it(self):
        batch = self.fill()
        with contextlib.suppress(KeyError), self.service.transaction() as transaction:
            transaction.ack(batch[0])
            batch.ack()
            raise KeyError
        self.service.close()  # Nothing has waited for the message of the transaction.
        self.jobs = self.open().open_queue("jobs")
        self.assertEqual(self.left(), {"parked": "a"})

    def test_the_rest_of_a_group_that_a_reject_parks_is_not_deleted(self):
        for poison, marked, left in (("park_group", "bc", "bc"), ("skip", "", "b")):
            steps = self.service.queue(poison, type="fifo", poison=poison)
            steps.send_batch([*(peerq.Outgoing(text, group_id="g") for text in "abc"),
                              peerq.Outgoing("d", group_id="h")])
            batch = steps.receive_batch(4)
            self.assertEqual([each.text for each in batch], list("abcd"))
            batch[1].reject("unreadable")
            self.assertEqual("".join(each.text for each in batch if each.group_parked), marked)
            batch.ack()
            self.assertEqual("".join(sorted(job.text for job in steps.list())), left)


if __name__ == "__main__":
    unittest.main()
