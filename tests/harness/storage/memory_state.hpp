#pragma once
// The test kit's StateStore on its own, the in-memory counterpart of LmdbState. Writes are durable at once,
// and can be made to fail.

#include <utility>

#include "testkit/sim_state.hpp"

namespace peerq::test {

class MemoryState {
 public:
  storage::StagingStateStore& store() noexcept { return state_; }
  const testkit::SimTables& tables() const noexcept { return tables_; }

  /// The next write does nothing and returns this error.
  void fail_next_write(Error error) { failure_ = std::move(error); }

 private:
  testkit::SimTables tables_;
  Error failure_;
  testkit::SimState state_{tables_, [this]() -> Result<void> {
                             if (failure_.code == errc::ok) return {};
                             return std::exchange(failure_, Error());
                           }};
};

}  // namespace peerq::test
