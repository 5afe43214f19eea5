#pragma once
// The id of the last commit in LMDB's lock file. Transactions of all processes choose their meta page by it,
// so raising it is the step that makes a commit visible. LMDB has no call for that.

#include <cstdint>
#include <memory>
#include <string>

#include "peerq/base/result.hpp"
#include "storage/lmdb/lock_file_layout.hpp"

namespace peerq::storage {

/// **Thread** the holder of the environment's write transaction.
class CommitCounter {
 public:
  /// Maps the start of the folder's lock file. Call it before LMDB opens the environment, because closing a
  /// descriptor releases the process's locks on the file. **Errors** those of `read_error`.
  static Result<std::unique_ptr<CommitCounter>> map(const std::string& folder);

  CommitCounter(const CommitCounter&) = delete;
  CommitCounter& operator=(const CommitCounter&) = delete;
  ~CommitCounter();

  /// Whether the counter has this value. It does not if LMDB was built with another layout of the file.
  bool is_at(std::uint64_t commit) const noexcept;
  void set(std::uint64_t commit) noexcept;

 private:
  using Header = LmdbLockHeader;

  explicit CommitCounter(Header* header) noexcept : header_(header) {}

  Header* header_;
};

}  // namespace peerq::storage
