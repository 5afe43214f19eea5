#pragma once
// Settings of tests that come from environment variables.

#include <cstdint>
#include <cstdlib>
#include <string>

namespace peerq::test {

/// Returns `otherwise` if the variable is not set, and throws if it is not a number.
inline std::uint64_t number_from_environment(const char* variable, std::uint64_t otherwise) {
  const char* const text = std::getenv(variable);  // NOLINT(concurrency-mt-unsafe)
  return text != nullptr ? std::stoull(text, nullptr, 0) : otherwise;
}

}  // namespace peerq::test
