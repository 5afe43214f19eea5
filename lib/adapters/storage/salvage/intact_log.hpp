#pragma once
// The intact records of a corrupt log, including those behind the damage.

#include <array>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "adapters/storage/log/log_record.hpp"
#include "adapters/storage/salvage/intact_state.hpp"

namespace peerq::storage {

using IntactRecords = std::map<LogIndex, port::LogRecord>;

/// What the LMDB log says about its store, as far as that is readable.
struct IntactLogHead {
  std::optional<DirectoryIdentity> identity;
  SetsInUse sets{};
};

struct IntactLog {
  /// By shard. There may be gaps.
  std::array<IntactRecords, durable_shards> records;
  /// Describes the commits that the journal has lost.
  std::vector<std::string> losses;
};

IntactLogHead read_intact_log_head(const DamagedFile& log);

/// Reads the records after each shard's `applied` index from the LMDB log and from the journal at
/// `journal_name`. **Errors** those of `DamagedFile::open`.
Result<IntactLog> read_intact_log(const DamagedFile& log, const IntactLogHead& head,
                                  const std::string& journal_name,
                                  const std::array<LogIndex, durable_shards>& applied);

}  // namespace peerq::storage
