"""The test package of the Conan recipe. It builds and runs the README's first program and CMakeLists.txt."""

import io
from pathlib import Path

from conan import ConanFile
from conan.errors import ConanException
from conan.tools.build import can_run
from conan.tools.cmake import CMake, CMakeToolchain, cmake_layout

ROOT = Path(__file__).resolve().parents[4]
EXTRACT = ROOT / "tests/release/packaging/readme/extract.awk"


class FirstProgram(ConanFile):
    settings = "os", "arch", "compiler", "build_type"
    generators = "CMakeDeps"

    def requirements(self) -> None:
        self.requires(self.tested_reference_str)

    def layout(self) -> None:
        cmake_layout(self, generator="Ninja")

    def generate(self) -> None:
        CMakeToolchain(self, generator="Ninja").generate()

    def build(self) -> None:
        self.run(f'awk -v directory=. -f "{EXTRACT}" "{ROOT}/README.md"')
        cmake = CMake(self)
        cmake.configure(build_script_folder=self.build_folder)
        cmake.build()

    def test(self) -> None:
        if can_run(self):
            output = io.StringIO()
            self.run("./app", stdout=output, env="conanrun")
            self.output.info(output.getvalue())
            if output.getvalue() != "received: hello\n":
                raise ConanException("the program did not receive its message")
