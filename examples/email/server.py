#!/usr/bin/env python3
"""An SMTP server on a free loopback port. Prints its port and process id, then a line
"RECIPIENT MESSAGE-ID" for each accepted mail. Exits when its standard output is closed."""

import asyncio
import email
import os
import signal
import sys

from aiosmtpd.smtp import SMTP, Envelope, Session  # Debian's package python3-aiosmtpd


class Policy:
    """busy.example accepts each recipient on the second attempt; refused.example never does."""

    seen: set[str] = set()

    async def handle_RCPT(self, server: SMTP, session: Session, envelope: Envelope, address: str,
                          options: list[str]) -> str:
        if address.endswith("@refused.example"):
            return "550 5.7.1 no mail from this sender"
        if address.endswith("@busy.example") and address not in self.seen:
            self.seen.add(address)
            return "451 4.7.1 busy, try again later"
        envelope.rcpt_tos.append(address)
        return "250 2.1.5 OK"

    async def handle_DATA(self, server: SMTP, session: Session, envelope: Envelope) -> str:
        assert isinstance(envelope.content, bytes)
        print(*envelope.rcpt_tos, email.message_from_bytes(envelope.content)["Message-ID"], flush=True)
        return "250 2.0.0 accepted"


async def serve() -> None:
    loop, ended = asyncio.get_running_loop(), asyncio.Event()
    loop.add_signal_handler(signal.SIGTERM, ended.set)
    loop.add_reader(sys.stdout, ended.set)  # fires when the reader closes the pipe
    server = await loop.create_server(lambda: SMTP(Policy(), hostname="localhost"), "127.0.0.1", 0)
    print(server.sockets[0].getsockname()[1], os.getpid(), flush=True)
    await ended.wait()


asyncio.run(serve())
