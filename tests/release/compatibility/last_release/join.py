"""Prints one source that has several programs, so that the headers are compiled once.

Usage: join.py NAME=SOURCE...

The result runs the program whose NAME it is called by, through a symbolic link.
"""

import re
import sys
from pathlib import Path

INCLUDE = re.compile(r"^#include .*", re.M)
MAIN = re.compile(r"^int main\(", re.M)

DISPATCH = """
#include <filesystem>

int call(int (*program)(), int, char**) { return program(); }
int call(int (*program)(int, char**), int count, char** arguments) { return program(count, arguments); }

int main(int count, char** arguments) {
  const auto name = std::filesystem::path(arguments[0]).filename();
%s
  return 127;
}"""


def in_namespace(name: str, path: str, code: str) -> str:
    """In a namespace, `main` is an ordinary function, so its body and its handlers must end with a return."""
    before, main = MAIN.split(INCLUDE.sub("", code))
    main = re.sub(r"^\}", "return 0; }", main, flags=re.M)
    return f'namespace program_{name} {{\n#line 1 "{path}"\n{before}int main({main}\n}}'


def main() -> None:
    paths = dict(argument.split("=", 1) for argument in sys.argv[1:])
    codes = {name: Path(path).read_text(encoding="utf-8") for name, path in paths.items()}
    print(*dict.fromkeys(line for code in codes.values() for line in INCLUDE.findall(code)), sep="\n")
    for name, code in codes.items():
        print(in_namespace(name, paths[name], code))
    print(DISPATCH % "\n".join(f'  if (name == "{name}") return call(program_{name}::main, count, arguments);'
                               for name in codes))


if __name__ == "__main__":
    main()
