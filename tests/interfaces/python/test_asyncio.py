"""The asyncio forms of the Python package."""

import asyncio
import unittest

from support import PATIENCE, JobsCase, bodies_in

import peerq


class Asyncio(JobsCase, unittest.IsolatedAsyncioTestCase):
    options = {"retry_base": 0.01}

    async def test_a_waiting_receive_lets_other_tasks_run(self):
        waiting = asyncio.create_task(self.jobs.receive_async(wait=PATIENCE))
        await asyncio.sleep(0)
        sent = await self.jobs.send_async("job", priority=8)
        async with await waiting as message:
            self.assertEqual((message.id, message.priority), (sent.id, 8))
        self.assertEqual(self.jobs.statistics().deleted, 1)

    async def test_a_cancelled_receive_releases_a_message_that_it_already_had(self):
        self.jobs.send("job")
        receiving = asyncio.create_task(self.jobs.receive_async())
        await asyncio.sleep(0)
        while self.jobs.statistics().in_flight == 0:  # The task cannot run meanwhile.
            pass
        receiving.cancel()
        await asyncio.wait([receiving])
        self.assertTrue(receiving.cancelled())
        self.assertEqual(self.jobs.receive(wait=PATIENCE).receive_count, 1)

    async def test_a_block_nacks_after_an_exception_and_releases_after_a_cancellation(self):
        self.jobs.send("job")
        with self.assertRaises(KeyError):
            async with await self.jobs.receive_async():
                raise KeyError
        working = asyncio.Event()

        async def work():
            async for message in self.jobs.consume():
                async with message:
                    working.set()
                    await asyncio.sleep(PATIENCE)

        task = asyncio.create_task(work())
        await working.wait()
        task.cancel()
        await asyncio.wait([task])
        message = self.jobs.receive()
        self.assertEqual((message.receive_count, message.last_error), (2, "KeyError"))

    async def test_many_commits_that_wait_for_room_do_not_hold_up_the_next_stage(self):
        narrow = self.service.queue("narrow", max_messages=1, overflow="block")

        async def produce():
            async with self.service.transaction(wait_for_room=True) as transaction:
                transaction.send(narrow, "job")

        async def pass_on():
            for _ in range(140):
                async with self.service.transaction() as transaction:
                    transaction.ack(await narrow.receive_async(wait=PATIENCE))
                    transaction.send(self.jobs, "result")

        await asyncio.gather(*(produce() for _ in range(140)), pass_on())
        self.assertEqual(self.jobs.statistics().ready, 140)

    async def test_tasks_share_a_consumer_and_commit_transactions(self):
        results = self.service.queue("results")
        consumer, handled = self.jobs.consume(), []

        async def work():
            async for message in consumer:
                async with message, self.service.transaction() as transaction:
                    transaction.ack(message)
                    transaction.send(results, message.body)
                handled.append(message.text)
                if len(handled) == 20:
                    consumer.stop()

        await asyncio.gather(work(), work(), work(), self.jobs.send_batch_async(map(str, range(20))))
        batch = await results.receive_batch_async(100)
        self.assertEqual(sorted(int(message.body) for message in batch), list(range(20)))
        await batch.ack_async()
        self.assertEqual((self.jobs.statistics().deleted, results.statistics().deleted), (20, 20))

    async def test_closing_ends_a_waiting_receive(self):
        async with self.service:
            waiting = asyncio.create_task(self.jobs.receive_async(wait=PATIENCE))
            await asyncio.sleep(0)
        with self.assertRaises(peerq.Closed):
            await waiting

    def test_more_tasks_than_descriptors_can_send_consume_and_commit(self):
        self.python("""
            import asyncio, resource, peerq
            resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
            service = peerq.open("data")
            inbox, jobs = service.queue("inbox", visibility_timeout="1h"), service.queue("jobs")

            async def forward(message):
                async with service.transaction() as transaction:
                    transaction.send(jobs, message.body)

            async def settle(message):
                async with message:
                    pass

            async def main():
                await asyncio.gather(*(inbox.send_async(str(number)) for number in range(400)))
                consumer = inbox.consume()
                messages = await asyncio.gather(*(anext(consumer) for _ in range(400)))
                await asyncio.gather(*map(forward, messages))
                await asyncio.gather(*map(settle, messages))
                assert inbox.statistics().deleted == 400

            asyncio.run(main())
        """).finish()
        self.assertEqual(sorted(map(int, bodies_in(self.jobs))), list(range(400)))


if __name__ == "__main__":
    unittest.main()
