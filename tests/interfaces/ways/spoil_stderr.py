"""Runs a command whose standard error is of no use. The arguments are STATE COMMAND...

States:
  closed   There is no descriptor 2.
  unread   It is a pipe of one page that nobody reads.
  socket   It is a socket with a small buffer that nobody reads.
  broken   It is a pipe without a reader.
"""

import fcntl
import os
import signal
import socket
import sys


def make_ends(state: str) -> tuple[int, int]:
    if state == "socket":
        reader, writer = socket.socketpair()
        writer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
        return reader.detach(), writer.detach()
    ends = os.pipe()
    fcntl.fcntl(ends[1], fcntl.F_SETPIPE_SZ, 4096)
    return ends


def main(state: str, *command: str) -> None:
    reader, writer = make_ends(state)
    os.dup2(writer, 2)
    os.set_inheritable(reader, state in ("unread", "socket"))
    if state == "closed":
        os.close(2)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
