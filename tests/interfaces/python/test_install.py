"""Installs the package into a new virtual environment outside the checkout, and runs the manual's examples.

Wheel  installs the wheel that PEERQ_TEST_WHEEL names, or else one that it packs from PEERQ_LIBRARY.
Git    installs the checkout's last commit by a git+file:// URL, which compiles the library. It uses the
       system's scikit-build-core.
"""

import os
import re
import sys
import unittest
from pathlib import Path

from support import ROOT, Case, manual_examples
from rig import run

BUILD_SECONDS = 7_000


class Installation(Case):
    def install(self, requirement, *venv_options, **variables):
        """Returns the directory of the installed package."""
        environment = {name: value for name, value in os.environ.items()
                       if name not in ("PYTHONPATH", "PEERQ_LIBRARY")} | variables
        python = self.directory / "environment/bin/python"
        self.start(sys.executable, "-m", "venv", *venv_options, "environment", env=environment).finish()
        run([python, "-m", "pip", "install", "--no-index", "--no-cache-dir", "--no-build-isolation",
             requirement], cwd=self.directory, env=environment, timeout=BUILD_SECONDS)
        for example in manual_examples()[0][:2]:
            self.check_example(example, self.start(python, "-c", example, env=environment))

        code = "import importlib.metadata as m, peerq; print(m.version('peerq') == peerq.__version__)"
        self.assertEqual(self.start(python, "-c", code, env=environment).finish(), "True\n")
        (package,) = self.directory.glob("environment/lib/*/site-packages/peerq")
        sources = ROOT / "lib/bindings/python/peerq"
        self.assertCountEqual([path.relative_to(package) for path in package.rglob("*.py")],
                              [path.relative_to(sources) for path in sources.rglob("*.py")])
        self.assertTrue((package / "py.typed").exists())
        self.assertTrue((package / "libraries/libpeerq_c.so.1").exists())
        return package


class Wheel(Installation):
    def test_it_runs_and_needs_no_more_than_it_promises(self):
        if given := os.environ.get("PEERQ_TEST_WHEEL"):
            wheel = Path(given).resolve()
        else:
            self.start(sys.executable, ROOT / "tools/package/python_wheel.py",
                       Path(os.environ["PEERQ_LIBRARY"]).resolve(), ROOT / "LICENSE", ".").finish()
            (wheel,) = self.directory.glob("*.whl")
        libraries = self.install(wheel) / "libraries"

        symbols = run(["objdump", "-T", *libraries.iterdir()]).stdout
        promised = int(re.search(r"-py3-none-manylinux_2_(\d+)_", wheel.name)[1])
        self.assertLessEqual(max(map(int, re.findall(r"GLIBC_2\.(\d+)", symbols))), promised)

        if given:
            loaded = run(["ldd", libraries / "libpeerq_c.so.1"]).stdout
            self.assertCountEqual(re.findall(r"(\S+)\.so\S* => ", loaded), ["libc", "libgcc_s", "libm"])
            (licences,) = libraries.parents[1].glob("peerq-*.dist-info/licenses/LICENSE")
            headings = re.findall(r"^======== ([\w-]+)", licences.read_text(errors="replace"), re.M)
            self.assertLessEqual({"peerq", "capnproto", "fmtlib", "libsodium", "lmdb",
                                  "openssl", "raft", "xxhash"}, set(headings))


class Git(Installation):
    def test_pip_builds_it_without_downloads(self):
        # pip clones below TMPDIR. With these settings, the compiler cache of ./run serves that clone too.
        package = self.install(f"git+{ROOT.as_uri()}", "--system-site-packages", TMPDIR=str(self.directory),
                               CCACHE_BASEDIR=str(self.directory), CCACHE_NOHASHDIR="1")
        self.assertEqual(os.listdir(package / "libraries"), ["libpeerq_c.so.1"])


if __name__ == "__main__":
    unittest.main()
