# The toolchain of the presets that use clang. Debian's clang would pick the system's older libstdc++, so it
# is given that of the g++ on the path.
set(CMAKE_C_COMPILER clang-22)
set(CMAKE_CXX_COMPILER clang++-22)

execute_process(COMMAND g++ -print-file-name=crtbegin.o
  OUTPUT_VARIABLE start_file OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
execute_process(COMMAND g++ -print-file-name=libstdc++.so
  OUTPUT_VARIABLE library OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
file(REAL_PATH "${library}" library)
cmake_path(GET start_file PARENT_PATH gcc_directory)
cmake_path(GET library PARENT_PATH library_directory)

set(CMAKE_CXX_FLAGS_INIT "--gcc-install-dir=${gcc_directory}")
foreach(kind EXE SHARED MODULE)
  set(CMAKE_${kind}_LINKER_FLAGS_INIT "-Wl,-rpath,${library_directory}")
endforeach()
