"""Writes a CMake project with the C++ examples of the manual. Usage: guide.py DIRECTORY

Each block of docs/guide is the body of a function that gets an open `node`. A page's blocks run in order, on
a node without queues or users. A line above a block changes that:

  <!-- declarations -->   the block is at namespace scope
  <!-- compile -->        the block is compiled but not run; this also works on the other pages
  <!-- file: NAME -->     the block is a program of its own, and is left out; see CMakeLists.txt
"""

import sys
from pathlib import Path

from pages import ROOT, all_pages

PROJECT = """cmake_minimum_required(VERSION 3.25)
project(guide LANGUAGES CXX)
find_package(peerq 0.4 REQUIRED)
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

MAIN = """int main() {
  auto node = peerq::Node::open({.data_dir = "guide.peerq"}).value();
  %s
  node.close().value();
  std::cout << "guide: every example ran\\n";
}
"""


def program():
    parts, calls = [PRELUDE], []
    for page in all_pages():
        is_guide = page.path.parent == ROOT / "docs/guide"
        if is_guide:
            calls.append("reset(node);")
        for line, marker, block in page.cpp_blocks:
            if marker.startswith("file:") or not (is_guide or marker == "compile"):
                continue
            code = f'#line {line} "{page.path.relative_to(ROOT)}"\n{block}'
            name = f"example_{len(parts)}"
            is_body = marker != "declarations"
            # An inline function that nothing calls needs no library.
            parts.append(f"inline void {name}(peerq::Node& node) {{{{\n{code}\n}}}}" if is_body else code)
            if is_body and marker != "compile":
                calls.append(f"{name}(node);")
    if not any(call.startswith("example_") for call in calls):
        sys.exit("guide.py: docs/guide has no examples")
    return "\n".join([*parts, MAIN % "\n  ".join(calls)])


if len(sys.argv) != 2:
    sys.exit(__doc__)
Path(sys.argv[1], "CMakeLists.txt").write_text(PROJECT, encoding="utf-8")
Path(sys.argv[1], "guide.cpp").write_text(program(), encoding="utf-8")
