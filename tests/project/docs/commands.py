"""Checks that the programs, subcommands, options and names in a page's commands exist."""

import functools
import json
import os
import re
import shlex
import subprocess

from pages import ROOT

# Shell blocks may use these programs without further checks.
SYSTEM_PROGRAMS = set("""apt apt-get c++ cat cc cd celery chmod chown clang++-22 cp ctest curl dirname
    docker dpkg echo export git grep gunzip gzip head install journalctl jq kill kubectl ls man micromamba
    mkdir mv openssl printf rm sed seq python sleep source systemctl tail tar tee umask unset wait wc
    xargs zcat . for done fi""".split())
PREFIXES = {"sudo", "time", "do", "if", "then", "else", "while", "until", "!"}
# These code spans are versions, or strings of the disk and wire formats.
NOT_A_COMMAND = re.compile(r"peerq (founding |joining )?[\d.]+")
LONG_OPTION = re.compile(r"(?<![\w-])--[a-z][a-z0-9-]*")


class Mistake(Exception):
    pass


def require(condition, message):
    if not condition:
        raise Mistake(message)


def is_placeholder(word):
    return word == "..." or word.startswith("$") or re.fullmatch(r"[A-Z][A-Z_,.]*(\|\w+)*", word)


@functools.cache
def output_of(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


@functools.cache
def text_of(*patterns):
    return "\n".join(path.read_text(encoding="utf-8") for pattern in patterns for path in ROOT.glob(pattern))


def split_commands(line):
    """Returns the words of each simple command, without assignments, keywords and redirections."""
    lexer = shlex.shlex(re.sub(r"(?<=\w)\|(?=\w)", ",", line), posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    commands = [[]]
    for token in lexer:
        if re.fullmatch(r"&?[<>]+&?", token):
            next(lexer, None)
        elif re.fullmatch(r"[();&|]+", token):
            commands.append([])
        elif commands[-1] or not (token in PREFIXES or re.match(r"\w+=", token)):
            commands[-1].append(token.strip("[]"))  # usage lines put optional words in brackets
    return [words for words in commands if words]


def logical_lines(first, block):
    """Yields the numbered lines of a shell block, with continuations joined and here-documents skipped."""
    lines = enumerate(block.split("\n"), first)
    for number, line in lines:
        while line.endswith("\\"):
            line = line[:-1] + next(lines, (0, ""))[1]
        yield number, line
        if document := re.search(r"<<-? ?['\"]?(\w+)", line):
            next((end for end in lines if end[1].strip() == document[1]), None)


class Help:
    """What `peerq COMMAND... --help` says."""

    def __init__(self, tool, path):
        text = output_of(tool, *path, "--help")
        self.name = " ".join(("peerq", *path))
        self.options = {}  # maps each spelling to whether it takes a value
        for names, value in re.findall(r"^  (-[\w-]+(?:(?:\{\w+\})?, ?-[\w-]+)*)( [A-Z]+\b)?", text, re.M):
            self.options.update({name: bool(value) for name in re.findall(r"-[\w-]+", names)})
        usage = re.search(r"^Usage: .*", text, re.M)[0]
        self.takes_arguments = re.search(r"^(Arguments|Positionals):", text, re.M)
        listed = re.findall(r"^  ([a-z][a-z-]*)  ", text, re.M)
        self.subcommands = listed if "COMMAND" in usage else []


class CommandChecker:
    def __init__(self, tool, build_directory):
        self.tool = tool
        self.build_directory = build_directory
        presets = json.loads(text_of("CMakePresets.json"))["configurePresets"]
        self.presets = {preset["name"] for preset in presets if not preset.get("hidden")}
        self.compiled = set()  # the programs that the page being checked builds
        self.helps = {}
        self._read_help(())
        self.checks = {"peerq": self._peerq, "./run": self._run, "cmake": self._cmake,
                       "pkg-config": self._pkg_config}

    def _read_help(self, path):
        self.helps[path] = Help(self.tool, path)
        for name in self.helps[path].subcommands:
            self._read_help((*path, name))

    def check(self, page):
        """Yields a line number and a message for each wrong command."""
        lines = [line for block in page.shell_blocks for line in logical_lines(*block)]
        self.compiled = {f"./{name}" for _, line in lines
                         for name in re.findall(r"^c(?:c|\+\+) .*-o (\w+)", line)}
        for check, entries in ((self._shell_line, lines), (self._code_span, page.code_spans())):
            for number, text in entries:
                try:
                    check(text)
                except (Mistake, ValueError) as mistake:  # shlex raises ValueError for an open quote
                    yield number, f"`{text.strip()}`: {mistake}"

    def _shell_line(self, line):
        for program, *arguments in split_commands(line):
            if program == "openssl":
                require("ed25519" not in arguments, "browsers refuse Ed25519 certificates; use P-256")
            elif program in self.checks:
                self.checks[program](arguments)
            elif built := re.fullmatch(r"build/(\w+)/bin/(\w+)", program):
                self._built_program(*built.groups(), arguments)
            elif program not in SYSTEM_PROGRAMS and program not in self.compiled:
                require("/" in program, f"unknown program {program}; correct it or add it to SYSTEM_PROGRAMS")
                require(os.access(ROOT / program, os.X_OK), f"{program} is not an executable of the project")

    def _code_span(self, span):
        program = re.sub(r"^(\w+=\S+ |sudo )*", "", span).split(" ")[0]
        if NOT_A_COMMAND.fullmatch(span):
            return
        if program in {*self.checks, "c++", "cc"} or re.fullmatch(r"build/\w+/bin/\w+|\.ci/run", program):
            self._shell_line(span)
        elif re.fullmatch(r"(cmake|examples|include|lib|tests|tools)/[\w/]+\.\w+", program):
            require((ROOT / program).exists(), f"there is no file {program}")
        elif " " in span and (program,) in self.helps and self.helps[(program,)].subcommands:
            self._shell_line(f"peerq {span}")  # such as `queue create`
        elif program.startswith("--") or any(program in path for path in self.helps):
            self._fragment(span)

    def _fragment(self, span):
        """Checks part of a command, such as `--wait 10m` or `drain PEER --end`."""
        known = {option for entry in self.helps.values() for option in entry.options}
        if span.startswith("--"):
            others = text_of("run", "benchmarks/main.cpp", "tools/demo/main.cpp",
                             "tests/properties/soak/**/*.cpp",
                             "lib/bindings/python/peerq/__main__.py")
            known |= {*LONG_OPTION.findall(others), "--prefix", "--gcc-install-dir"}  # of cmake and clang
        for option in LONG_OPTION.findall(span):
            require(option in known, f"no command has the option {option}")

    def _peerq(self, arguments):
        path, words = (), iter(arguments)
        for word in words:
            current = self.helps[path]
            if word == "--":
                return
            if re.match(r"--?[a-zA-Z]", word):
                name, equals, _ = word.partition("=")
                options = {}
                for depth in range(len(path) + 1):  # a command also accepts the options of its parents
                    options.update(self.helps[path[:depth]].options)
                require(name in options, f"`{current.name} --help` lists no option {name}")
                if options[name] and not equals:
                    next(words, None)
            elif word in current.subcommands:
                path = () if word == "help" else (*path, word)
            elif current.subcommands and not current.takes_arguments:
                if is_placeholder(word):
                    return
                path = self._resolve_alias(path, word)
                require(path, f"`{current.name} --help` lists no command {word}")

    def _resolve_alias(self, path, word):
        """The help lists no aliases, but an alias shows the usage line of the command it stands for."""
        text = subprocess.run([self.tool, *path, word, "--help"], capture_output=True, text=True).stdout
        candidates = ((*path, name) for name in self.helps[path].subcommands)
        return next((found for found in candidates if f"Usage: {self.helps[found].name} " in text), None)

    def _run(self, arguments):
        if not arguments or arguments[0] == "help" or is_placeholder(arguments[0]):
            return
        command, *arguments = arguments
        usage = re.search(rf"^  {re.escape(command)}\b.*(\n   .*)*", output_of(ROOT / "run", "help"), re.M)
        require(usage, f"`./run help` lists no command {command}")
        if command == "example":
            name = arguments[0] if arguments else "NAME"
            require(is_placeholder(name) or name == "demo" or any(ROOT.glob(f"examples/{name}.cpp"))
                    or any(ROOT.glob(f"examples/{name}/*.cpp"))
                    or (ROOT / f"examples/{name}/{name}.py").exists(), f"there is no example {name}")
            return
        known = text_of("tools/demo/main.cpp") if command == "demo" else usage[0]
        for previous, word in zip([command, *arguments], arguments):
            if word.startswith("--"):
                require(word in LONG_OPTION.findall(known), f"`./run {command}` has no option {word}")
            elif is_placeholder(word):
                continue
            elif command == "test":
                tests = text_of("tests/**/*.cpp", "tests/**/CMakeLists.txt", "examples/CMakeLists.txt")
                require(word in tests or re.search(word, tests), f"no test matches {word}")
            elif (previous not in ("--json", "--only")) if command == "bench" else previous == "--only":
                names = re.search(r"(?:names|suites):([\w\s]*)", known)[1].split()
                require(word in names, f"`./run {command}` has no name {word}")

    def _cmake(self, arguments):
        sources = text_of("CMakeLists.txt", "cmake/*.cmake")
        for previous, word in zip(["cmake", *arguments], arguments):
            if option := re.match(r"-D(PEERQ_\w+)", word):
                require(re.search(rf"(option|set)\({option[1]} ", sources), f"there is no option {option[1]}")
            elif previous == "--preset":
                require(is_placeholder(word) or word in self.presets, f"there is no preset {word}")
            elif previous in ("-t", "--target") and word not in ("install", "package"):
                self._sources_of(word)
            elif word.startswith("--"):
                require(word in (*LONG_OPTION.findall(output_of("cmake", "--help")), "--prefix", "--target"),
                        f"cmake has no option {word}")

    def _pkg_config(self, arguments):
        environment = {**os.environ, "PKG_CONFIG_PATH": str(self.build_directory)}
        result = subprocess.run(["pkg-config", *arguments], env=environment, capture_output=True, text=True)
        require(result.returncode == 0, "pkg-config failed: " + " ".join(result.stderr.split()))

    def _built_program(self, preset, program, arguments):
        require(preset in self.presets, f"there is no preset {preset}")
        sources = self._sources_of(program)
        for option in LONG_OPTION.findall(" ".join(arguments)):
            require(f'"{option}"' in sources or f'"{option[2:]}"' in sources,
                    f"{program} has no option {option}")

    @staticmethod
    def _sources_of(program):
        """Returns the source text of a test, soak or benchmark program."""
        name = re.sub(r"^(peerq|soak)_", "", program)
        if program.startswith("soak_"):
            sources = text_of(f"tests/properties/soak/{name}.cpp", f"tests/properties/soak/{name}/*.cpp",
                              f"tests/properties/{name}/*.cpp")
        elif program == "peerq_bench":
            sources = text_of("benchmarks/main.cpp")
        elif name.startswith("bench_"):
            sources = text_of(f"benchmarks/programs/{name.removeprefix('bench_')}.cpp")
        else:
            sources = text_of(f"tests/{name}/**/*.cpp", f"tests/properties/{name}/**/*.cpp",
                              f"benchmarks/{name}/*.cpp")
        require(sources, f"there is no program {program}")
        return sources
