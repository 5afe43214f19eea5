#pragma once
// Thousands of slow, authenticated clients in a separate process.

#include <cstddef>
#include <memory>
#include <string>

#include "benchmarks/support/child.hpp"
#include "peerq/server.hpp"

namespace peerq::bench {

/// Each of them says a byte a second of a call that does not end. Returns when the server has ended them.
int run_crowd(const std::string& address, std::size_t size);

/// Another process that runs them, as long as this lives.
class Crowd {
 public:
  /// Returns when all are there; the server has no other connections. **Errors** throws CannotMeasure.
  Crowd(const Server& server, std::size_t size);
  Crowd(const Crowd&) = delete;
  Crowd& operator=(const Crowd&) = delete;
  /// Returns when the server has let go of them.
  ~Crowd();

 private:
  const Server& server_;
  std::unique_ptr<ProgramBeside> program_;
};

/// As many of `size` as this process may have descriptors for.
std::size_t crowd_within_limits(std::size_t size);

}  // namespace peerq::bench
