#pragma once
// Keeps older releases away from data that they cannot read. Each entry version from 10 on has a directory
// format of its own. A store takes that format before it stores the first entry or snapshot of the version,
// and rows come only from those two. **Source** docs/contributing/storage.md, newer entry versions.

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "adapters/storage/log/log_record.hpp"
#include "peerq/base/result.hpp"
#include "peerq/engine/commands/traits.hpp"

namespace peerq::storage {

constexpr std::uint32_t format_for_entry_version(std::uint16_t version) noexcept {
  constexpr std::uint16_t newest_in_base_format = 9;
  if (version <= newest_in_base_format) return directory_format;
  return directory_format + version - newest_in_base_format;
}

/// The format of a new store, which its first entry would need in any case.
inline constexpr std::uint32_t new_directory_format = format_for_entry_version(engine::entry_version_floor);
/// The newest format that this version reads.
inline constexpr std::uint32_t newest_directory_format = format_for_entry_version(engine::entry_version);

/// **Errors** data_dir_unsupported: the data in `directory` has a format above `newest`.
Result<void> check_format(const std::string& directory, std::uint32_t format,
                          std::uint32_t newest = newest_directory_format);

/// The format that the entries and rows of one store need. **Thread** any, apart from `open`.
class StoreFormat {
 public:
  /// Makes a format durable, unless a higher one is already. **Errors** storage_full, node_failed.
  using Record = std::function<Result<void>(std::uint32_t)>;

  /// Call it before the store is used. A store without files need not.
  void open(std::uint32_t current, std::uint32_t newest, Record record) {
    current_ = current;
    newest_ = newest;
    record_ = std::move(record);
  }

  std::uint32_t current() const noexcept { return current_.load(); }
  /// The newest format of a snapshot that the store accepts.
  std::uint32_t newest() const noexcept { return newest_; }

  /// Does nothing unless `format` is above the current one. **Durable** on return.
  /// **Errors** storage_full, node_failed.
  Result<void> raise(std::uint32_t format);
  /// The same for the format that the entries of `writes` need.
  Result<void> raise_for(const std::vector<port::LogWrite>& writes);

 private:
  /// Held while a format is recorded.
  std::mutex raising_;
  std::atomic<std::uint32_t> current_{directory_format};
  std::uint32_t newest_ = newest_directory_format;
  Record record_;
};

/// Lets the replicas of a node raise the format of its root store, so that an older release refuses the whole
/// directory. **Thread** any.
class FormatShare {
 public:
  /// A test passes `newest` to play a later release.
  explicit FormatShare(std::uint32_t newest = newest_directory_format) noexcept : newest_(newest) {}

  std::uint32_t newest() const noexcept { return newest_; }
  /// The root passes null before it closes.
  void set_root(StoreFormat* root);
  /// **Errors** those of `StoreFormat::raise`; node_failed also if the root is closed.
  Result<void> raise_root(std::uint32_t format);

 private:
  const std::uint32_t newest_;
  std::mutex mutex_;
  StoreFormat* root_ = nullptr;
};

}  // namespace peerq::storage
