"""Compiles the Asio examples of the guide with a precompiled header, and with warnings as errors.

Usage: precompiled_header.py COMPILER [FLAG...]
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

GUIDE = Path(__file__).resolve().parents[3] / "docs/manual/guide/asio.md"
HEADER = """#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <cassert>
#include <iostream>
#include <peerq/asio.hpp>
#include <peerq/peerq.hpp>
"""


def program() -> str:
    blocks = re.findall(r"^(<!-- declarations -->\n)?```cpp\n(.*?)^```", GUIDE.read_text("utf-8"),
                        re.MULTILINE | re.DOTALL)
    source = "using namespace std::chrono_literals;\n"
    for number, (is_declaration, code) in enumerate(blocks):
        source += code if is_declaration else f"void example_{number}(peerq::Node& node) {{\n{code}}}\n"
    assert "co_await peerq::async_receive" in source, source
    return source


def main(*compiler: str) -> None:
    command = [*compiler, "-std=c++20", "-Wall", "-Wextra", "-Winvalid-pch", "-Werror"]
    with tempfile.TemporaryDirectory() as directory:
        header = Path(directory, "precompiled.hpp")
        header.write_text(HEADER, "utf-8")
        subprocess.run([*command, "-xc++-header", header, "-o", f"{header}.gch"], check=True)
        subprocess.run([*command, "-fsyntax-only", "-include", header, "-xc++", "-"], input=program(),
                       text=True, check=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
