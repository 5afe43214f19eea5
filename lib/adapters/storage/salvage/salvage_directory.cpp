#include "adapters/storage/salvage/salvage_directory.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <limits>
#include <utility>

#include "adapters/storage/directory_lock.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/journal/journal_file.hpp"
#include "adapters/storage/machines/machines.hpp"
#include "adapters/storage/salvage/intact_log.hpp"
#include "adapters/storage/salvage/salvaged_tables.hpp"
#include "adapters/storage/shards/inspect_replicas.hpp"
#include "adapters/storage/shards/replica_directories.hpp"
#include "adapters/storage/state/state_table_names.hpp"
#include "peerq/engine/catalog/catalog_engine.hpp"

namespace peerq::storage {

namespace {

/// Whether the file has damage beyond the bodies of messages.
bool has_damaged_rows(const InspectedStore& inspected, std::string_view file) {
  return std::ranges::any_of(inspected.damages.first(),
                             [file](const Damage& found) { return found.file == file && !found.message; });
}

bool lacks_meta_page(const DamagedFile& damaged) { return damaged.file && !damaged.file->newest_meta(); }

/// Loads the root of a directory, or one replica, and passes on its queues and users.
class StoreSalvage {
 public:
  /// `replica` is none for the root.
  StoreSalvage(std::optional<port::ReplicaName> replica, port::EntryDecoder& decoder, SalvageSink& sink)
      : replica_(replica),
        folder_(replica ? replica_path(*replica) + '/' : ""),
        decoder_(decoder),
        sink_(sink) {}

  Result<void> load(const std::string& directory, const InspectedStore& inspected) {
    try {
      return load_store(directory + '/' + folder_, inspected);
    } catch (const engine::TablesFailure& failure) {
      return failure.error;  // an intact row that this version cannot decode
    }
  }

  /// After `load` of the root: the spread queues that the catalog knows.
  const std::vector<engine::QueueConfig>& spread_queues() const noexcept { return spread_queues_; }

  /// After `load`: its shards of queues.
  std::deque<SalvagedTables>& shards() noexcept { return shards_; }

 private:
  using Tables = DeltaTables<DiskBase>;

  Result<void> load_store(const std::string& path, const InspectedStore& inspected) {
    auto damaged_log = DamagedFile::open(path + "log/data.mdb");
    if (!damaged_log) return std::move(damaged_log).error();
    if (has_damaged_rows(inspected, "log/data.mdb")) damaged_log->scan(lacks_meta_page(*damaged_log));
    auto damaged_state = DamagedFile::open(path + "state/data.mdb");
    if (!damaged_state) return std::move(damaged_state).error();
    state_file_.emplace(std::move(*damaged_state));
    const IntactLogHead head = read_intact_log_head(*damaged_log);
    if (head.identity) first_queue_ = head.identity->identity.first_queue;
    const SetsInUse sets = choose_sets(*state_file_, head.sets, inspected);
    open_state(sets);
    if (has_damaged_rows(inspected, "state/data.mdb")) scan_state(sets, inspected);
    const IntactState& state = *state_;
    const auto log = read_intact_log(*damaged_log, head, journal_path(path + "log"), applied_);
    if (!log) return log.error();
    for (const std::string& loss : log->losses) sink_.add_loss({}, {}, folder_ + "log/journal: " + loss);
    if (auto saved = save_catalog(state, log->records[catalog_shard.value]); !saved) return saved;
    if (auto loaded = load_queues(data_shard, state, log->records[data_shard.value]); !loaded) return loaded;
    return load_queues(interval_shard, state, log->records[interval_shard.value]);
  }

  void open_state(const SetsInUse& sets) {
    state_.emplace(*state_file_, sets);
    for (std::uint32_t shard = 0; shard < durable_shards; ++shard) {
      const auto row = DiskBase(ShardId(shard), *state_).find<engine::ShardRow>({});
      applied_[shard] = row ? row->applied : LogIndex();
    }
  }

  /// The older meta page is good enough if the log still continues from its checkpoints.
  void scan_state(const SetsInUse& sets, const InspectedStore& inspected) {
    bool has_gap = false;
    for (std::uint32_t shard = 0; shard < durable_shards; ++shard)
      has_gap = has_gap || next(applied_[shard]) < inspected.shard[shard].log.first;
    state_file_->scan(has_gap && lacks_meta_page(*state_file_));
    open_state(sets);
    lacks_rows_ = lacks_rows_ || !state_file_->trees.empty() || state_->uses_detached_leaves();
    if (!state_->uses_detached_leaves() || !state_file_->may_be_stale) return;
    sink_.add_loss({}, {},
                   folder_ +
                       "state/data.mdb: it is unknown which pages are in use, so deleted messages, queues "
                       "and users may appear again, and options and rights may be outdated");
  }

  /// If the log no longer says which set is in use, it is the one that has a checkpoint.
  SetsInUse choose_sets(const DamagedFile& file, SetsInUse sets, const InspectedStore& inspected) {
    for (std::uint32_t shard = 0; shard < durable_shards; ++shard) {
      const auto has_checkpoint = [&](TableSet set) {
        return file.rows(state_table_name(ShardId(shard), set, "shard")) != 0;
      };
      if (!has_checkpoint(sets[shard]) && has_checkpoint(other_set(sets[shard])))
        sets[shard] = other_set(sets[shard]);
      const bool is_verified = sets[shard] == set_of(inspected.shard[shard].log.snapshot.generation);
      lacks_rows_ = lacks_rows_ || !is_verified;
    }
    return sets;
  }

  /// Applies the records that continue the checkpoint without a gap, and returns the first other one. The
  /// engine relies on its rows, so nothing is applied if some may be missing.
  template <class Apply>
  Result<IntactRecords::const_iterator> replay(ShardId shard, const IntactRecords& records, Apply apply) {
    auto at = records.begin();
    for (LogIndex index = next(applied_[shard.value]);
         !lacks_rows_ && at != records.end() && at->first == index; ++at, index = next(index)) {
      if (at->second.type != port::EntryType::command) continue;
      const auto entry = decoder_.decode(at->second.body);
      if (!entry) return entry.error();
      try {
        apply(index, *entry);
      } catch (const engine::TablesFailure& failure) {
        return failure.error;
      }
    }
    return at;
  }

  void report_unapplied(ShardId shard, const IntactRecords& records, IntactRecords::const_iterator rest,
                        std::string_view consequence) {
    if (rest == records.end()) return;
    const auto report = [&](const std::string& what) {
      sink_.add_loss({}, {}, fmt::format("{}log of shard {}: {}", folder_, shard.value, what));
    };
    LogIndex expected = next(rest == records.begin() ? applied_[shard.value] : std::prev(rest)->first);
    for (auto at = rest; at != records.end(); expected = next(at->first), ++at) {
      if (at->first != expected)
        report(fmt::format("entries {} to {} are lost", expected.value, at->first.value - 1));
    }
    report(fmt::format("entries from {} on cannot be applied, so {}", rest->first.value, consequence));
  }

  Result<void> save_catalog(const IntactState& state, const IntactRecords& records) {
    if (!folder_.empty()) return {};
    for (;; lacks_rows_ = true) {
      Tables tables(DiskBase(catalog_shard, state), false);
      engine::CatalogEngine<Tables> catalog(tables, first_queue_.value_or(QueueId()));
      engine::Effects effects;
      // Without the first queue id, new queues could get other ids than their messages have.
      const bool assigns_ids = first_queue_ || tables.find<engine::CatalogCountersRow>({});
      const auto rest = assigns_ids ? replay(catalog_shard, records,
                                             [&](LogIndex index, const engine::EntryView& entry) {
                                               catalog.apply(index, entry, effects);
                                             })
                                    : records.begin();
      if (rest.error() == errc::corrupt) continue;
      if (!rest) return rest.error();
      report_unapplied(catalog_shard, records, *rest, "their changes of users and memory queues are lost");
      try {
        for (engine::QueueConfig& queue : catalog.list("", "", limits::queues_max)) {
          sink_.add_queue(queue);
          if (!queue.shards.empty() && !queue.topic.is_topic) spread_queues_.push_back(std::move(queue));
        }
        for (engine::UserInfo& user : catalog.users()) sink_.add_user(std::move(user));
      } catch (const engine::TablesFailure& failure) {
        rethrow_if_newer(failure);
        sink_.add_loss({}, {}, "the rest of the catalog cannot be read: " + failure.error.detail);
      }
      return {};
    }
  }

  Result<void> load_queues(ShardId shard, const IntactState& state, const IntactRecords& records) {
    for (;; lacks_rows_ = true) {
      Tables& tables = tables_[shard.value].emplace(DiskBase(shard, state), false);
      const auto rest = replay(shard, records, make_queue_replayer(tables));
      if (rest.error() == errc::corrupt) continue;  // start again from the checkpoint alone
      if (!rest) return rest.error();
      SalvagedTables& salvaged =
          shards_.emplace_back(shard, tables, *state.snapshot(shard), lacks_rows_, sink_);
      salvaged.save_queues();
      report_unapplied(shard, records, *rest,
                       "all messages that they send were saved, even if they were refused or deleted, and "
                       "those that they delete appear again");
      for (auto at = *rest; at != records.end(); ++at) {
        if (at->second.type != port::EntryType::command) continue;
        const auto entry = decoder_.decode(at->second.body);
        if (entry.error() == errc::corrupt) {
          sink_.add_loss({}, {},
                         fmt::format("{}log of shard {}: entry {}: {}", folder_, shard.value, at->first.value,
                                     entry.error().detail));
          continue;
        }
        if (!entry) return entry.error();
        salvaged.add_unapplied(*entry);
      }
      salvaged.compare_with_clock(replica_ ? replica_->shard : shard);
      return {};
    }
  }

  const std::optional<port::ReplicaName> replica_;
  /// Empty for the root, and else the replica's folder with a slash.
  const std::string folder_;
  port::EntryDecoder& decoder_;
  SalvageSink& sink_;
  std::optional<QueueId> first_queue_;
  /// The state file has damage beyond the bodies of messages.
  bool lacks_rows_ = false;
  std::array<LogIndex, durable_shards> applied_{};
  std::vector<engine::QueueConfig> spread_queues_;
  /// Each of these four refers to the ones before it.
  std::optional<DamagedFile> state_file_;
  std::optional<IntactState> state_;
  std::array<std::optional<Tables>, durable_shards> tables_;
  std::deque<SalvagedTables> shards_;
};

/// While a replica is being replaced, a directory has two of the same shard.
std::map<ShardId, const InspectedReplica*> most_advanced_replicas(const InspectedDirectory& directory) {
  const auto end_of = [](const InspectedReplica& replica) {
    const InspectedShard& shard = replica.store.shard[data_shard.value];
    return std::max(shard.log.last, shard.state.applied);
  };
  std::map<ShardId, const InspectedReplica*> out;
  for (const InspectedReplica& replica : directory.replicas) {
    const InspectedReplica*& best = out[replica.name.shard];
    if (best == nullptr || end_of(*best) <= end_of(replica)) best = &replica;
  }
  return out;
}

/// While a queue is being spread, a group has its older messages in a part with a lower number (S86). That
/// part may be on any shard.
Result<void> save_messages_by_part(std::deque<StoreSalvage>& stores) {
  std::vector<SalvagedTables*> shards;
  for (StoreSalvage& store : stores) {
    for (SalvagedTables& shard : store.shards()) shards.push_back(&shard);
  }
  try {
    for (SalvagedTables* const shard : shards) shard->save_held_groups();
    for (std::uint32_t part = 0; part < limits::partitions_max; ++part) {
      for (SalvagedTables* const shard : shards) {
        if (auto saved = shard->save_part(part); !saved) return saved;
      }
    }
    for (SalvagedTables* const shard : shards) {
      if (auto saved = shard->save_rest(); !saved) return saved;
    }
  } catch (const engine::TablesFailure& failure) {
    return failure.error;  // an intact row that this version cannot decode
  }
  return {};
}

}  // namespace

Result<void> salvage_directory(const std::string& directory, port::EntryDecoder& decoder, SalvageSink& sink,
                               port::Look look) {
  const auto lock = DirectoryLock::take_for_reading(directory);
  if (!lock) return lock.error();
  const auto found = inspect_directory(directory, {.check = sink.needs_contents(),
                                                   .damages_max = std::numeric_limits<std::size_t>::max(),
                                                   .look = std::move(look)});
  if (!found) return found.error();
  for (const Damage& damage : found->damages.first()) {
    if (damage.message) continue;  // it is reported later, if the message still exists
    const std::string place = damage.offset != 0 ? fmt::format(", at byte {}", damage.offset) : "";
    const bool names_file = damage.what.contains(damage.file);
    sink.add_loss({}, {},
                  names_file ? damage.what : fmt::format("{}{}: {}", damage.file, place, damage.what));
  }
  std::deque<StoreSalvage> stores;
  StoreSalvage& root = stores.emplace_back(std::nullopt, decoder, sink);
  if (auto loaded = root.load(directory, found->root); !loaded) return loaded;
  const auto replicas = most_advanced_replicas(*found);
  for (const auto& [shard, replica] : replicas) {
    if (auto checked = check_links(directory + '/' + replica_path(replica->name)); !checked) return checked;
    StoreSalvage& store = stores.emplace_back(replica->name, decoder, sink);
    if (auto loaded = store.load(directory, replica->store); !loaded) return loaded;
  }
  if (auto saved = save_messages_by_part(stores); !saved) return saved;
  for (const engine::QueueConfig& queue : root.spread_queues()) {
    for (const ShardId shard : queue.shards) {
      if (!engine::is_spread(shard) || replicas.contains(shard)) continue;
      sink.add_loss(queue.id, {}, fmt::format("the directory lacks its part on shard {}", shard.value));
    }
  }
  return {};
}

}  // namespace peerq::storage
