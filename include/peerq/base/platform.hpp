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
#elif defined(__clang__) ? __clang_major__ < 22 : __GNUC__ < 16
#include <peerq needs g++ 16 or clang 22 - its environment.yml provides a compiler>
#elif __cplusplus < 202002L
#include <peerq needs C++20: compile with -std=c++20>
#endif

#include <version>

#if !defined(_GLIBCXX_RELEASE) || _GLIBCXX_RELEASE < 16
#include <peerq needs libstdc++ 16 - name it with --gcc-install-dir, or use the g++ of its environment.yml>
#endif
