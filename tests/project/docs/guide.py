"""Writes a CMake project with the C++ examples of the manual and the headers. Usage: guide.py DIRECTORY

Each block of the C++ guide is the body of a function that gets an open `node`. A page's blocks run in order,
on a node without queues or users. A line above a block changes that:

  <!-- declarations -->   the block is at namespace scope
  <!-- compile -->        the block is compiled but not run; this also works on the other pages
  <!-- file: NAME -->     the block is a program of its own, and is left out; see CMakeLists.txt
  <!-- excerpt: NAME -->  the block is part of another program, and is left out

In a public header, an example is an indented block after an empty comment line. It runs in a coroutine, with
the variables of HEADER_EXAMPLE.
"""

import re
import sys
from pathlib import Path

from pages import ROOT, all_pages

GUIDE_FOLDERS = (ROOT / "docs/manual/guide", ROOT / "docs/manual/forwarding")

PROJECT = """cmake_minimum_required(VERSION 3.25)
project(guide LANGUAGES CXX)
find_package(peerq 0.7 REQUIRED)
add_executable(guide guide.cpp)
target_link_libraries(guide PRIVATE peerq::peerq)
"""

PRELUDE = """#undef NDEBUG
#include <cassert>
#include <charconv>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <thread>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <peerq/asio.hpp>
#include <peerq/client.hpp>
#include <peerq/http.hpp>
#include <peerq/peerq.hpp>
#include <peerq/server.hpp>

using namespace std::chrono_literals;

void reset(peerq::Node& node) {
  for (const auto& topic : node.list_topics().value()) node.delete_topic(topic.name).value();
  for (const auto& queue : node.list_queues().value()) node.delete_queue(queue.name, {.force = true}).value();
  for (const auto& user : node.list_users().value()) node.remove_user(user.name).value();
}
"""

HEADER_EXAMPLE = """void %s(peerq::Node& node) {
  const std::string body = "body";
  const auto queue = node.declare_queue("example").value();
  queue.send(body).value();
  const auto deliveries = queue.receive().value();
  const auto example = [&]() -> boost::asio::awaitable<void> {
%s
    co_return;
  };
  boost::asio::io_context io;
  boost::asio::co_spawn(io, example(), [](std::exception_ptr failure) {
    if (failure) std::rethrow_exception(failure);
  });
  io.run();
}"""

INDENTED_BLOCK = re.compile(r"^ *///?\n((?: *///?   .*\n)+)", re.MULTILINE)

MAIN = """int main() {
  auto node = peerq::Node::open({.data_dir = "guide.peerq"}).value();
  %s
  node.close().value();
  std::cout << "guide: every example ran\\n";
}
"""


def header_examples():
    """Yields the code of each example. A block in which no statement ends is a table or a diagram."""
    for header in sorted((ROOT / "include").rglob("*.hpp")):
        text = header.read_text(encoding="utf-8")
        for block in INDENTED_BLOCK.finditer(text):
            code = re.sub(r"^ *///?", "", block[1], flags=re.MULTILINE)
            if re.search(r"; *(//.*)?$", code, re.MULTILINE):
                line = text.count("\n", 0, block.start(1)) + 1
                yield f'#line {line} "{header.relative_to(ROOT)}"\n{code}'


def program():
    parts, calls = [PRELUDE], []
    for page in all_pages():
        is_guide = page.path.parent in GUIDE_FOLDERS
        if is_guide:
            calls.append("reset(node);")
        for line, marker, block in page.cpp_blocks:
            if marker.startswith(("file:", "excerpt:")) or not (is_guide or marker == "compile"):
                continue
            code = f'#line {line} "{page.path.relative_to(ROOT)}"\n{block}'
            name = f"example_{len(parts)}"
            is_body = marker != "declarations"
            # An inline function that nothing calls needs no library.
            parts.append(f"inline void {name}(peerq::Node& node) {{{{\n{code}\n}}}}" if is_body else code)
            if is_body and marker != "compile":
                calls.append(f"{name}(node);")
    for code in header_examples():
        name = f"header_{len(parts)}"
        parts.append(HEADER_EXAMPLE % (name, code))
        calls += ["reset(node);", f"{name}(node);"]
    for prefix, place in ("example_", "docs/manual/guide"), ("header_", "include"):
        if not any(call.startswith(prefix) for call in calls):
            sys.exit(f"guide.py: {place} has no examples")
    return "\n".join([*parts, MAIN % "\n  ".join(calls)])


if len(sys.argv) != 2:
    sys.exit(__doc__)
Path(sys.argv[1], "CMakeLists.txt").write_text(PROJECT, encoding="utf-8")
Path(sys.argv[1], "guide.cpp").write_text(program(), encoding="utf-8")
