"""Makes the wheel of `./run package` from a self-contained library that is already built.

Usage: python_wheel.py LIBRARY LICENCES OUTPUT_DIRECTORY
"""

from __future__ import annotations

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


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True,
                          env={**os.environ, "LC_ALL": "C"}).stdout


def manylinux_tag(library: Path) -> str:
    """Names the oldest glibc that has every symbol version that the library needs."""
    needs = output_of("readelf", "--version-info", "--wide", library)
    minor = max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", needs)))
    return f"manylinux_2_{minor}_{platform.machine()}"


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
        (information,) = contents.glob("*.dist-info")
        shutil.copyfile(licences, information / "licenses/LICENSE")
        tags = information / "WHEEL"
        tags.write_text(re.sub(r"linux_\w+", manylinux_tag(library), tags.read_text()))
        print(output_of(sys.executable, "-m", "wheel", "pack", "--dest-dir", destination, contents), end="")


if __name__ == "__main__":
    main()
