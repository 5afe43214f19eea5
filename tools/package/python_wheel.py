"""Makes the self-contained wheel of `./run package` from a library that is already built.

Usage: python_wheel.py LIBRARY LICENCES OUTPUT_DIRECTORY
"""

from __future__ import annotations

import hashlib
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SONAME = "libpeerq_c.so.1"
# Every manylinux system has these libraries (PEP 600).
SYSTEM_LIBRARIES = re.compile(r"(ld-linux[\w-]*|lib(c|m|dl|rt|pthread|gcc_s|stdc\+\+|z))\.so\.\d+")


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True,
                          env={**os.environ, "LC_ALL": "C"}).stdout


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


def unpacked_wheel(directory: Path) -> Path:
    """Returns the folder with the contents of a wheel that has everything but the libraries."""
    output_of(sys.executable, "-m", "pip", "wheel", "--no-build-isolation", "--no-index",
              "--config-settings=wheel.cmake=false", "--wheel-dir", directory, ROOT)
    output_of(sys.executable, "-m", "wheel", "unpack", "--dest", directory, *directory.glob("*.whl"))
    return next(directory.glob("*/peerq")).parent


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    library, licences, destination = map(Path, sys.argv[1:])
    os.environ.setdefault("SOURCE_DATE_EPOCH", "315532800")  # Equal inputs then give equal wheels.
    with tempfile.TemporaryDirectory() as temporary:
        contents = unpacked_wheel(Path(temporary))
        libraries = contents / "peerq/libraries"
        libraries.mkdir()
        output_of("strip", "--strip-unneeded", "-o", libraries / SONAME, library)
        bundle_dependencies(library, libraries)
        (information,) = contents.glob("*.dist-info")
        shutil.copyfile(licences, information / "licenses/LICENSE")
        tags = information / "WHEEL"
        tags.write_text(re.sub(r"linux_\w+", manylinux_tag(libraries), tags.read_text()))
        print(output_of(sys.executable, "-m", "wheel", "pack", "--dest-dir", destination, contents), end="")


if __name__ == "__main__":
    main()
