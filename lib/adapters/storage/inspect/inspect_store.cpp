#include <fmt/format.h>

#include <array>
#include <chrono>
#include <thread>

#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/truncation_lock.hpp"
#include "adapters/storage/inspect/inspected_file.hpp"
#include "adapters/storage/integrity/page_guard.hpp"

namespace peerq::storage {

namespace {

constexpr const char* log_file = "log/data.mdb";
constexpr const char* journal_file = "log/journal";
constexpr const char* state_file = "state/data.mdb";

/// How long to keep retrying while a running node changes the files.
constexpr auto retry_time_max = std::chrono::seconds(2);
constexpr auto retry_interval = std::chrono::milliseconds(1);

/// One attempt to read the files. A running node may change them meanwhile.
class Attempt {
 public:
  Attempt(const std::string& directory, InspectStoreOptions& options)
      : directory_(&directory), options_(&options) {
    out_.damages = Damages(options.damages_max);
  }

  Result<void> run() {
    const auto format = DataDirectory(*directory_).format();
    if (!format) return format.error();
    out_.format = *format;
    const auto log = PageFile::open(*directory_ + "/" + log_file);
    const auto state = PageFile::open(*directory_ + "/" + state_file);
    if (log) out_.log_bytes = log->size();
    if (state) out_.state_bytes = state->size();
    InspectionProgress progress(options_->look, out_.log_bytes + out_.state_bytes);
    if (log) find_sets(*log);
    const auto generations = generations_now();
    // Read the state first, so that the log has every entry that the state has applied.
    if (auto read = read_file(state, state_file, inspect_state, progress); !read) return read;
    const std::uint64_t state_damages = out_.damages.count();
    if (auto read = read_file(log, log_file, inspect_log, progress); !read) return read;
    if (state && state_meta_ && !state->is_intact(*state_meta_)) changed_ = true;
    if (!changed_ && out_.damages.count() == state_damages) {
      if (auto read = read_journal(*log, state); !read) return read;
    }
    if (generations_now() != generations) changed_ = true;
    // The identity is written before FORMAT, so a complete directory must have one.
    const bool is_lost = out_.format != 0 && !out_.identity && out_.damages.count() == 0;
    if (is_lost) out_.damages.add({log_file, 0, "the directory's identity is missing"});
    if (out_.damages.count() == 0) check_bounds(state ? state->newest_meta() : state.error());
    return {};
  }

  /// Whether the files changed during the attempt, so that its result may be inconsistent.
  bool changed() const noexcept { return changed_; }
  InspectedStore take() { return std::move(out_); }

 private:
  using Inspect = Result<void> (*)(InspectedFile&, bool, InspectedStore&);

  Result<void> read_file(const Result<PageFile>& file, const char* name, Inspect inspect,
                         InspectionProgress& progress) {
    if (!file) return add_error(name, file.error());
    const auto meta = newest_meta(*file);
    if (!meta) return add_error(name, meta.error());
    const std::uint64_t damages = out_.damages.count();
    InspectedFile inspected(*file, *meta, name, out_.damages, progress);
    if (auto read = inspect(inspected, options_->check, out_); !read) return read;
    (inspect == inspect_state ? state_meta_ : log_meta_) = *meta;
    if (!file->is_intact(*meta)) changed_ = true;
    const bool good = !changed_ && out_.damages.count() == damages;
    if (!options_->check || !good) return {};
    auto checked = check_pages(*file, name);
    if (!file->is_intact(*meta)) changed_ = true;
    return checked;
  }

  Result<void> read_journal(const PageFile& log, const Result<PageFile>& state) {
    if (out_.format >= directory_format && out_.identity && !out_.identity->journal)
      out_.damages.add({log_file, 0, "the log does not refer to a journal"});
    JournalScanOptions options{.checks_end = options_->check};
    if (state_meta_) options.ends_before = trims_newer_state(*state, *state_meta_, out_);
    const auto is_stable = inspect_journal(*directory_ + "/" + journal_file, log, *log_meta_, options, out_);
    if (!is_stable) return add_error(journal_file, is_stable.error());
    changed_ = !*is_stable;
    return {};
  }

  /// Reads from the log which table sets are in use. Corruption is reported later, when the whole log is
  /// read.
  void find_sets(const PageFile& file) {
    const auto meta = newest_meta(file);
    if (!meta) return;
    InspectedStore found;
    port::Look no_callback;
    InspectionProgress progress(no_callback, 0);
    InspectedFile inspected(file, *meta, log_file, found.damages, progress);
    if (inspect_log(inspected, false, found)) out_.shard = std::move(found.shard);
  }
  std::array<std::uint64_t, InspectedStore::shards> generations_now() const {
    std::array<std::uint64_t, InspectedStore::shards> out{};
    for (std::size_t i = 0; i < out.size(); ++i) out[i] = out_.shard[i].log.snapshot.generation;
    return out;
  }

  /// Retries, because a running node may be in the middle of writing the meta page.
  static Result<PageMeta> newest_meta(const PageFile& file) {
    auto meta = file.newest_meta();
    for (int tries = 0; !meta && tries < 3; ++tries) {
      std::this_thread::sleep_for(retry_interval);
      meta = file.newest_meta();
    }
    return meta;
  }

  /// Checks that every page is either in use or free, and not both.
  Result<void> check_pages(const PageFile& file, const char* name) {
    const TruncationLock lock(file.descriptor(), TruncationLock::Mode::read);
    auto guard = PageGuard::open(*directory_ + "/" + name);
    if (!guard) return add_error(name, guard.error());
    if (*guard == nullptr) return {};
    auto checked = (*guard)->check_start(true);
    return checked ? Result<void>() : add_error(name, checked.error());
  }

  Result<void> add_error(const char* name, const Error& error) {
    if (error == errc::limit_exceeded) return error;  // a fault of this process, not of the file
    if (error == errc::node_failed || error == errc::data_dir_unsupported) {
      out_.damages.add_unreadable({name, 0, error.detail});
    } else {
      out_.damages.add({name, 0, error.detail});
    }
    return {};
  }

  /// Checks that the log continues from the state. A checkpoint that finished after the state was read
  /// explains a gap, because it lets the log be trimmed.
  void check_bounds(const Result<PageMeta>& newest_state) {
    const auto gap_shard = find_log_gap(out_);
    if (!gap_shard) return;
    changed_ =
        changed_ || (newest_state && state_meta_ && newest_state->transaction > state_meta_->transaction);
    const InspectedShard& found = out_.shard[gap_shard->value];
    out_.damages.add(
        {state_file, 0,
         fmt::format(
             "shard {}: the state is at entry {}, but the log holds {} to {}: the two do not belong together",
             gap_shard->value, found.state.applied.value, found.log.first.value, found.log.last.value)});
  }

  const std::string* directory_;
  InspectStoreOptions* options_;
  InspectedStore out_;
  std::optional<PageMeta> log_meta_;
  std::optional<PageMeta> state_meta_;
  bool changed_ = false;
};

}  // namespace

std::optional<ShardId> find_log_gap(const InspectedStore& store) {
  for (std::uint32_t shard = 0; shard < InspectedStore::shards; ++shard) {
    const port::ShardLogState& log = store.shard[shard].log;
    const LogIndex applied = store.shard[shard].state.applied;
    if (next(applied) < log.first || applied > log.last) return ShardId(shard);
  }
  return std::nullopt;
}

Result<InspectedStore> inspect_store(const std::string& directory, InspectStoreOptions options) {
  if (!path_exists(directory + "/" + log_file) && !path_exists(directory + "/" + state_file)) {
    return wrong_directory_error(directory, "not a data directory or a backup");
  }
  const auto until = std::chrono::steady_clock::now() + retry_time_max;
  for (;;) {
    Attempt attempt(directory, options);
    if (auto done = attempt.run(); !done) return std::move(done).error();
    if (!attempt.changed()) return attempt.take();
    if (std::chrono::steady_clock::now() >= until) {
      return Error(
          errc::data_dir_locked,
          fmt::format("{}: a running node keeps changing it; make a backup and inspect that", directory));
    }
    std::this_thread::sleep_for(retry_interval);
  }
}

}  // namespace peerq::storage
