"""Checks that the libuv example stops once, although it gets two signals.

Usage: libuv_example.py PROGRAM
"""

import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path


def catches_sigterm(pid):
    caught = re.search(r"^SigCgt:\s*(\w+)", Path(f"/proc/{pid}/status").read_text(), re.M)[1]
    return int(caught, 16) >> (signal.SIGTERM - 1) & 1


def signal_twice(pid):
    """The process is paused meanwhile, so that both signals arrive before it can stop."""
    while True:
        os.kill(pid, signal.SIGSTOP)
        if os.waitid(os.P_PID, pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT).si_code != os.CLD_STOPPED:
            sys.exit("the example ended before it was seen to catch SIGTERM")
        is_ready = catches_sigterm(pid)
        if is_ready:
            os.kill(pid, signal.SIGINT)
            os.kill(pid, signal.SIGTERM)
        os.kill(pid, signal.SIGCONT)
        if is_ready:
            return
        time.sleep(0.002)


def main(program):
    with tempfile.TemporaryDirectory() as directory:
        with subprocess.Popen([program, f"{directory}/data"], stdout=subprocess.PIPE, text=True) as example:
            signal_twice(example.pid)
            output = example.communicate()[0]
    assert example.returncode == 0 and "jobs done on the loop" in output, (example.returncode, output)


if __name__ == "__main__":
    main(*sys.argv[1:])
