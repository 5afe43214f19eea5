#pragma once
// Assertions that are enabled in every build, so a broken invariant stops the process before it can write.
// Never assert a condition that data, a user or another process can cause; return an error instead.
#include "peerq/base/header_begin.ipp"

#include <cstdio>
#include <cstdlib>

namespace peerq::detail {

[[noreturn]] inline void assert_failed(const char* expression, const char* file, int line) noexcept {
  std::fprintf(stderr, "peerq: assertion failed: %s (%s:%d)\n", expression, file, line);
  std::abort();
}

}  // namespace peerq::detail

#define PEERQ_ASSERT(expression) \
  ((expression) ? static_cast<void>(0) : ::peerq::detail::assert_failed(#expression, __FILE__, __LINE__))

#include "peerq/base/header_end.ipp"
