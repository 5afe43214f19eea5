#!/bin/sh
# conda-forge's newest Conan makes the package with the system's compiler and libraries, and the test package
# runs the README's first program. The build is not optimized, to save time.
# Usage: conan.sh SOURCE_DIR WORK_DIR; needs micromamba.
. "$(dirname "$0")/toolchain.sh"

conda_environment conan
conan=$work/env/bin/conan
export CONAN_HOME="$work/build/home"
"$conan" --version
"$conan" profile detect
# Conan rejects a compiler that is newer than its own list, unless this file adds the version.
version=$(sed -n 's/^compiler.version=//p' "$CONAN_HOME/profiles/default")
echo "compiler: {gcc: {version: ['$version']}}" >"$CONAN_HOME/settings_user.yml"
"$conan" create "$source_dir" --no-remote -s build_type=Debug \
  -c "tools.cmake.cmaketoolchain:extra_variables={'CMAKE_CXX_FLAGS_DEBUG': '-O0'}" \
  -c "tools.build:jobs=$CMAKE_BUILD_PARALLEL_LEVEL" -c "tools.cmake.cmake_layout:test_folder=$work/build/test"
