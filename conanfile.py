"""The Conan 2 recipe: `conan create .` builds the libraries, and tries them with the README's first program.

The dependencies are the system's, as in any other build from source (docs/manual/start/installing.md).
"""

import re
from pathlib import Path

from conan import ConanFile
from conan.tools.cmake import CMake, CMakeToolchain, cmake_layout


class PeerqRecipe(ConanFile):  # type: ignore[misc]
    name = "peerq"
    description = "Embeddable durable message queue"
    license = "Apache-2.0"
    package_type = "static-library"
    settings = "os", "arch", "compiler", "build_type"
    exports_sources = ("CMakeLists.txt", "LICENSE", "cmake/*", "include/*", "lib/*", "transports/*",
                       "!cmake/debian/*", "!lib/bindings/python/*")
    test_package_folder = "tests/release/packaging/conan"
    # A binary fits only this machine's libraries, which its package id does not record.
    build_policy = "missing"
    upload_policy = "skip"

    def set_version(self) -> None:
        header = Path(self.recipe_folder, "include/peerq/version.hpp").read_text(encoding="utf-8")
        self.version = ".".join(re.findall(r"#define PEERQ_VERSION_(?:MAJOR|MINOR|PATCH) (\d+)", header))

    def configure(self) -> None:
        # peerq's targets enable C++20, also for their users.
        self.settings.rm_safe("compiler.cppstd")  # type: ignore[attr-defined]

    def layout(self) -> None:
        cmake_layout(self, generator="Ninja")

    def generate(self) -> None:
        toolchain = CMakeToolchain(self, generator="Ninja")
        for part in ("BENCHMARKS", "EXAMPLES", "TESTS", "TOOLS"):
            toolchain.cache_variables[f"PEERQ_BUILD_{part}"] = False
        toolchain.generate()

    def build(self) -> None:
        cmake = CMake(self)
        cmake.configure()
        cmake.build()

    def package(self) -> None:
        CMake(self).install()

    def package_info(self) -> None:
        # peerq's own package files define its targets and find the system's libraries.
        self.cpp_info.set_property("cmake_find_mode", "none")
        self.cpp_info.builddirs = ["lib/cmake/peerq"]
