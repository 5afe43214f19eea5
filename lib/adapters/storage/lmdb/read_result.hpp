#pragma once
// Tells a block that the system fails to read from the other failures of a read. The error's code cannot,
// because it depends on what the reader does next.

#include <utility>

#include "peerq/base/result.hpp"
#include "peerq/engine/rows/tables.hpp"

namespace peerq::storage {

/// A block exists, but the system fails to read it. Readers of the tables throw it.
struct IoFault : engine::TablesFailure {
  explicit IoFault(Error reason) : TablesFailure{std::move(reason)} {}
};

/// A caller that treats all failures alike can take it as a `Result<void>`.
class [[nodiscard]] ReadResult : public Result<void> {
 public:
  ReadResult() = default;
  // NOLINTBEGIN(google-explicit-constructor)
  ReadResult(Result<void> result) : Result(std::move(result)) {}
  ReadResult(Error error) : Result(std::move(error)) {}
  ReadResult(IoFault fault) : Result(std::move(fault.error)), is_io_fault_(true) {}
  // NOLINTEND(google-explicit-constructor)

  bool is_io_fault() const noexcept { return is_io_fault_; }

  void throw_if_failed() const {
    if (has_value()) return;
    if (is_io_fault_) throw IoFault(error());
    throw engine::TablesFailure{error()};
  }

 private:
  bool is_io_fault_ = false;
};

}  // namespace peerq::storage
