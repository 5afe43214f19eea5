# An untested toolchain file for arm64 Linux. It needs aarch64-linux-gnu-g++ in version 16.
#   -DCMAKE_SYSROOT=DIR                     the arm64 libraries; without it, those installed as NAME:arm64
#   -DCMAKE_CROSSCOMPILING_EMULATOR=...     optional, such as "qemu-aarch64;-L;DIR"
# The build uses the build machine's `capnp`. Without an emulator, the manual page and the completion are not
# installed.
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(CMAKE_C_COMPILER aarch64-linux-gnu-gcc)
set(CMAKE_CXX_COMPILER aarch64-linux-gnu-g++)

set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
if(CMAKE_SYSROOT)
  set(CMAKE_FIND_ROOT_PATH_MODE_INCLUDE ONLY)
  set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
  set(CMAKE_FIND_ROOT_PATH_MODE_PACKAGE ONLY)
endif()

# Debian's Cap'n Proto package finds its libraries with pkg-config.
set(ENV{PKG_CONFIG_SYSROOT_DIR} "${CMAKE_SYSROOT}")
set(ENV{PKG_CONFIG_LIBDIR}
  "${CMAKE_SYSROOT}/usr/lib/aarch64-linux-gnu/pkgconfig:${CMAKE_SYSROOT}/usr/share/pkgconfig")
