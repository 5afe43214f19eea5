#pragma once
// Refuses the platforms that peerq does not support (docs/manual/start/platforms.md). CMake compiles this
// header to make the same check.
//
// Each message is the name of a missing header, which stops the compiler at once. After an `#error` it would
// continue, and bury the message under hundreds of others.

#if !defined(__linux__)
#include <peerq supports only Linux>
#elif __SIZEOF_POINTER__ != 8
#include <peerq supports only 64-bit targets>
#elif __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#include <peerq supports only little-endian targets>
#elif __cplusplus < 202002L
#include <peerq needs C++20: compile with -std=c++20, and with g++ 12, clang 16 or newer>
#endif

#include <version>

#if !defined(__cpp_lib_jthread) || !defined(__cpp_lib_smart_ptr_for_overwrite)
#include <peerq needs the standard library of C++20: libstdc++ 12, libc++ 20 or newer>
#endif
