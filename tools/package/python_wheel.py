"""Makes the wheel of the Python package in lib/bindings/python. It uses only Python's standard library.

As pip's build backend (PEP 517), it compiles the C library with CMake. That wheel uses the libraries of the
machine that built it. PEERQ_CMAKE_ARGS may hold further arguments for CMake.

As a program, it makes the self-contained wheel of `./run package` from a library that is already built:

  python_wheel.py LIBRARY LICENCES OUTPUT_DIRECTORY
"""

from __future__ import annotations

import base64
import hashlib
import io
import os
import platform
import re
import shlex
import shutil
import subprocess
import sys
import tarfile
import tempfile
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SONAME = "libpeerq_c.so.1"
PYTHON_MIN = (3, 10)
# Every manylinux system has these libraries (PEP 600).
SYSTEM_LIBRARIES = re.compile(r"(ld-linux[\w-]*|lib(c|m|dl|rt|pthread|gcc_s|stdc\+\+|z))\.so\.\d+")
SOURCES = ("CMakeLists.txt", "CMakePresets.json", "LICENSE", "cmake", "docs/manual/interfaces/python.md",
           "include", "lib", "pyproject.toml", "tools/package", "transports")


def version() -> str:
    header = (ROOT / "include/peerq/version.hpp").read_text(encoding="utf-8")
    return ".".join(re.findall(r"^#define PEERQ_VERSION_(?:MAJOR|MINOR|PATCH) (\d+)$", header, re.M))


def metadata() -> bytes:
    return f"""Metadata-Version: 2.1
Name: peerq
Version: {version()}
Summary: Embeddable durable message queue
License: Apache-2.0
Classifier: Operating System :: POSIX :: Linux
Classifier: Framework :: AsyncIO
Classifier: Typing :: Typed
Requires-Python: >={PYTHON_MIN[0]}.{PYTHON_MIN[1]}
Description-Content-Type: text/markdown

""".encode() + (ROOT / "docs/manual/interfaces/python.md").read_bytes()


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True,
                          env={**os.environ, "LC_ALL": "C"}).stdout


def write_wheel(directory: Path, libraries: Path, platform_tag: str, licences: bytes) -> str:
    """Packs the Python files and the folder `libraries`, and returns the wheel's name."""
    package = ROOT / "lib/bindings/python/peerq"
    tag, info = f"py3-none-{platform_tag}", f"peerq-{version()}.dist-info"
    files = {f"peerq/{path.relative_to(package)}": path.read_bytes()
             for path in sorted(package.rglob("*.py"))}
    files["peerq/py.typed"] = b""
    files.update({f"peerq/libraries/{path.name}": path.read_bytes() for path in sorted(libraries.iterdir())})
    files[f"{info}/licenses/LICENSE"] = licences
    files[f"{info}/METADATA"] = metadata()
    files[f"{info}/WHEEL"] = (f"Wheel-Version: 1.0\nGenerator: peerq\nRoot-Is-Purelib: false\nTag: {tag}\n"
                              .encode())
    record = ""
    for name, content in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
        record += f"{name},sha256={digest},{len(content)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()

    wheel = directory / f"peerq-{version()}-{tag}.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        for name, content in files.items():
            entry = zipfile.ZipInfo(name)  # It has a fixed date, so equal inputs give equal wheels.
            entry.external_attr = (0o100755 if name.startswith("peerq/libraries/") else 0o100644) << 16
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED)
    return wheel.name


def copy_stripped(library: Path, directory: Path) -> None:
    subprocess.run(["strip", "--strip-unneeded", "-o", directory / SONAME, library], check=True)


def bundle_dependencies(library: Path, directory: Path) -> None:
    """Copies what `library` loads beside its copy in `directory`, and makes the copies load each other.

    They get names of their own, because the loader would take any library of the same name that the process
    has already loaded, such as Python's OpenSSL.
    """
    names = {}
    for name, found in re.findall(r"^\t(\S+) => (.+?)(?: \(0x\w+\))?$", output_of("ldd", library), re.M):
        if found == "not found":
            sys.exit(f"{library} needs {name}, which was not found")
        if not SYSTEM_LIBRARIES.fullmatch(name):
            digest = hashlib.sha256(Path(found).read_bytes()).hexdigest()[:8]
            names[name] = name.replace(".so", f"-{digest}.so", 1)
            shutil.copyfile(found, directory / names[name])
    for copy in directory.iterdir():
        # One change at a time: older versions of patchelf corrupt the file otherwise.
        for needed in output_of("patchelf", "--print-needed", copy).split():
            if needed in names:
                output_of("patchelf", "--replace-needed", needed, names[needed], copy)
        output_of("patchelf", "--set-soname", copy.name, copy)
        output_of("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN", copy)


def manylinux_tag(directory: Path) -> str:
    """Names the oldest glibc whose distributions have every symbol version that the libraries need."""
    needs = output_of("readelf", "--version-info", "--wide", *directory.iterdir())

    def newest(prefix: str) -> tuple[int, ...]:
        found = re.findall(rf"Name: {prefix}_([\d.]+) +Flags", needs)
        return max((tuple(map(int, each.split("."))) for each in found), default=())

    # Distributions with glibc 2.35 have the C++ library of g++ 12. A newer one is assumed only from the glibc
    # of this machine on.
    fits_gcc_12 = newest("GLIBCXX") <= (3, 4, 30) and newest("CXXABI") <= (1, 3, 13)
    floor = (2, 35) if fits_gcc_12 else tuple(map(int, platform.libc_ver()[1].split(".")))
    major, minor = max(newest("GLIBC"), floor)[:2]
    return f"manylinux_{major}_{minor}_{platform.machine()}"


def compile_library(tree: Path) -> Path:
    for program in ("cmake", "ninja"):
        if not shutil.which(program):
            sys.exit(f"peerq: building from source needs {program}; `./run demo` in a checkout installs or "
                     "lists all that is needed. The wheel of `./run package` needs no compiler.")
    # The settings of ./run, so that its compiler cache serves this build too.
    environment = {"CCACHE_NOHASHDIR": "1", "CCACHE_BASEDIR": str(ROOT),
                   "CMAKE_BUILD_PARALLEL_LEVEL": str(len(os.sched_getaffinity(0))), **os.environ}
    left_out = ("BUILD_TESTS", "BUILD_EXAMPLES", "BUILD_BENCHMARKS", "BUILD_TOOLS", "WITH_HTTP", "INSTALL")
    configure = ["--preset", "release", "-B", str(tree), *(f"-DPEERQ_{part}=OFF" for part in left_out),
                 *shlex.split(os.environ.get("PEERQ_CMAKE_ARGS", ""))]
    for arguments in (configure, ["--build", str(tree), "--target", "peerq_c"]):
        if subprocess.run(["cmake", *arguments], cwd=ROOT, env=environment).returncode != 0:
            sys.exit("peerq: CMake failed; its messages are above")
    return tree / "lib/bindings/c" / SONAME


def build_wheel(wheel_directory: str, config_settings: object = None,
                metadata_directory: str | None = None) -> str:
    if sys.version_info < PYTHON_MIN:  # pip would find out only after the build
        sys.exit(f"peerq needs Python {PYTHON_MIN[0]}.{PYTHON_MIN[1]} or newer")
    tree = ROOT / "build/wheel"
    library = compile_library(tree)
    texts = [ROOT / "LICENSE", *sorted(tree.glob("bundled/licenses/*/*"))]
    with tempfile.TemporaryDirectory() as staging:
        copy_stripped(library, Path(staging))
        return write_wheel(Path(wheel_directory), Path(staging), f"linux_{platform.machine()}",
                           b"\n".join(text.read_bytes() for text in texts))


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    name = f"peerq-{version()}"
    with tarfile.open(Path(sdist_directory, f"{name}.tar.gz"), "w:gz") as archive:
        for source in SOURCES:
            archive.add(ROOT / source, f"{name}/{source}",
                        filter=lambda entry: None if entry.name.endswith("/__pycache__") else entry)
        information = tarfile.TarInfo(f"{name}/PKG-INFO")
        information.size = len(metadata())
        archive.addfile(information, io.BytesIO(metadata()))
    return f"{name}.tar.gz"


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    library, licences, directory = map(Path, sys.argv[1:])
    with tempfile.TemporaryDirectory() as temporary:
        staging = Path(temporary)
        copy_stripped(library, staging)
        bundle_dependencies(library, staging)
        print(directory / write_wheel(directory, staging, manylinux_tag(staging), licences.read_bytes()))


if __name__ == "__main__":
    main()
