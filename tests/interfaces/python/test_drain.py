"""Waiting until a queue is empty (S113)."""

import asyncio
import os
import signal
import threading
import unittest

from support import JobsCase

import peerq


class Drain(JobsCase):
    def test_it_waits_for_work_and_reports_parked_jobs(self):
        self.assertEqual(self.jobs.wait_until_empty(), peerq.Drained(parked=0))
        self.jobs.send("a")
        self.assertRaises(peerq.Timeout, self.jobs.wait_until_empty, timeout=0.02)
        self.jobs.receive().reject("bad")
        self.assertEqual(self.jobs.wait_until_empty().parked, 1)

    def test_asyncio_keeps_running_and_can_cancel_it(self):
        async def main():
            await self.jobs.send_async("a")
            waiting = asyncio.ensure_future(self.jobs.wait_until_empty_async())
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(self.jobs.wait_until_empty_async(), 0.02)
            self.assertFalse(waiting.done())
            self.jobs.receive().ack()
            self.assertEqual((await waiting).parked, 0)

            await self.jobs.send_async("b")
            asyncio.get_running_loop().call_later(0.02, self.service.close)
            with self.assertRaises(peerq.Closed):
                await self.jobs.wait_until_empty_async()
        asyncio.run(main())

    def test_ctrl_c_ends_it(self):
        self.jobs.send("a")
        with self.assertRaises(KeyboardInterrupt):
            threading.Timer(0.1, os.kill, (os.getpid(), signal.SIGINT)).start()
            self.jobs.wait_until_empty()


if __name__ == "__main__":
    unittest.main()
