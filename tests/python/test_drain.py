"""Waiting until a queue is empty (S113)."""

import asyncio
import os
import signal
import threading
import unittest

from support import Case

import peerq


class Drain(Case):
    def test_it_waits_for_work_and_reports_parked_jobs(self):
        jobs = self.open().queue("jobs")
        self.assertEqual(jobs.wait_until_empty(), peerq.Drained(parked=0))
        jobs.send("a")
        self.assertRaises(peerq.Timeout, jobs.wait_until_empty, timeout=0.02)
        jobs.receive().reject("bad")
        self.assertEqual(jobs.wait_until_empty().parked, 1)

    def test_asyncio_keeps_running_and_can_cancel_it(self):
        service = self.open()
        jobs = service.queue("jobs")

        async def main():
            await jobs.send_async("a")
            waiting = asyncio.ensure_future(jobs.wait_until_empty_async())
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(jobs.wait_until_empty_async(), 0.02)
            self.assertFalse(waiting.done())
            jobs.receive().ack()
            self.assertEqual((await waiting).parked, 0)

            await jobs.send_async("b")
            asyncio.get_running_loop().call_later(0.02, service.close)
            with self.assertRaises(peerq.Closed):
                await jobs.wait_until_empty_async()
        asyncio.run(main())

    def test_ctrl_c_ends_it(self):
        jobs = self.open().queue("jobs")
        jobs.send("a")
        before = signal.signal(signal.SIGINT, signal.default_int_handler)
        self.addCleanup(signal.signal, signal.SIGINT, before)
        with self.assertRaises(KeyboardInterrupt):
            threading.Timer(0.1, os.kill, (os.getpid(), signal.SIGINT)).start()
            jobs.wait_until_empty()


if __name__ == "__main__":
    unittest.main()
