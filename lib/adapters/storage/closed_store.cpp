#include "adapters/storage/closed_store.hpp"

#include <utility>

#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/journal/journal_log.hpp"

namespace peerq::storage {

namespace {

/// How far the memory map extends beyond the log file: enough for a few more entries.
constexpr std::uint64_t map_headroom = std::uint64_t{64} << 20;

/// Moves the journal's records to the LMDB log, and returns the identity with the new mark.
Result<std::optional<DirectoryIdentity>> empty_journal(LmdbLog& log, DiskSpace& space) {
  const auto journal = JournalLog::open(log, space, 0);
  if (!journal) return journal.error();
  if (auto closed = (*journal)->close(); !closed) return std::move(closed).error();
  return log.identity();
}

}  // namespace

Result<ClosedStore> open_closed_store(ClosedStoreOptions options, DiskSpace& space) {
  auto found = options.verified
                   ? Result<InspectedStore>(std::move(*options.verified))
                   : inspect_store(options.directory,
                                   {.check = true, .damages_max = 1, .look = std::move(options.look)});
  if (!found) return std::move(found).error();
  if (found->damages.count() != 0) return found->damages.to_error(options.name);
  if (!found->identity) return Error(errc::corrupt, options.name + ": the directory's identity is missing");
  auto log = LmdbLog::open({.folder = DataDirectory(options.directory).log_folder(),
                            .map_size = found->log_bytes + 2 * found->journal_bytes + map_headroom,
                            .tables_max = 16,
                            .check_all = true,
                            .keep_alive = std::move(options.keep_alive)},
                           space);
  if (!log) return std::move(log).error();
  if (found->identity->journal) {
    const auto identity = empty_journal(**log, space);
    if (!identity) return identity.error();
    found->identity = *identity;
  }
  return ClosedStore{std::move(*found), std::move(*log)};
}

}  // namespace peerq::storage
