"""Checks that a wrong handler gives one short compiler error, which leads to the accepted forms.

Usage: wrong_handlers.py COMPILER INCLUDE_DIRECTORY
"""

import os
import re
import subprocess
import sys

# Each statement, and the constraint that its error must name.
CASES = [
    ("peerq::Consumer consumer(typed.queue(), [](int) {});", "TakesDeliveryAndOptionalStopToken"),
    ("auto consumer = typed.consume([](int) {});", "TakesValueAndOptionalDeliveryAndStopToken"),
    ("auto consumer = typed.consume({}, [](std::stop_token, const std::string&) {});",
     "TakesValueAndOptionalDeliveryAndStopToken"),
    ("auto consumer = typed.consume([](const std::string&) { return [] {}; });", "ReturnsNoUnstartedWork"),
]
# Most of an error is the list of the other overloads. Quoted source lines, which are indented, do not count.
LINES_MAX = 30


def main(compiler: str, include: str) -> None:
    source = '#include "peerq/typed.hpp"\nusing Typed = peerq::TypedQueue<std::string, peerq::StringCodec>;\n'
    for number, (statement, _) in enumerate(CASES):
        source += f"void wrong_{number}(const Typed& typed) {{ {statement} }}\n"
    output = subprocess.run([compiler, "-std=c++20", "-fsyntax-only", f"-I{include}", "-xc++", "-"],
                            input=source, capture_output=True, text=True,
                            env={**os.environ, "LC_ALL": "C"}).stderr
    errors = re.split(r"^<stdin>:\d+:\d+: error: ", output, flags=re.MULTILINE)[1:]
    assert len(errors) == output.count(" error: ") == len(CASES), output
    for error, (_, constraint) in zip(errors, CASES):
        assert constraint in error, error
        assert sum(not line.startswith(" ") for line in error.splitlines()) <= LINES_MAX, error


if __name__ == "__main__":
    main(*sys.argv[1:])
