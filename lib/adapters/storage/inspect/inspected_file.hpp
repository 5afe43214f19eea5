#pragma once
// A data file under inspection, as of one commit. It is read without LMDB, which writes its lock file and
// cannot continue past corruption.

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "adapters/storage/inspect/inspected_store.hpp"
#include "adapters/storage/inspect/table_reader.hpp"
#include "adapters/storage/integrity/commit_record.hpp"
#include "adapters/storage/journal/journal_reader.hpp"
#include "adapters/storage/lmdb/page_file.hpp"
#include "peerq/port/store_copy.hpp"

namespace peerq::storage {

/// Tracks and reports the progress of an inspection. **Thread** one at a time.
class InspectionProgress {
 public:
  InspectionProgress(port::Look& callback, std::uint64_t all) : callback_(&callback), all_(all) {}

  /// Reports that `bytes` more were read. **Errors** those of the progress callback.
  Result<void> read(std::uint64_t bytes) {
    done_ += bytes;
    return *callback_ ? (*callback_)(std::min(done_, all_), all_) : Result<void>();
  }

 private:
  port::Look* callback_;
  std::uint64_t all_;
  std::uint64_t done_ = 0;
};

/// The file, the corruption list and the progress must outlive it. **Thread** one at a time.
class InspectedFile {
 public:
  /// `name` is the file's path relative to the directory.
  InspectedFile(const PageFile& file, const PageMeta& meta, std::string name, Damages& damages,
                InspectionProgress& progress)
      : file_(&file), meta_(meta), name_(std::move(name)), damages_(&damages), progress_(&progress) {
    tables_ = read_tables(file, meta, reporter());
  }

  InspectedFile(const InspectedFile&) = delete;
  InspectedFile& operator=(const InspectedFile&) = delete;

  const std::string& name() const noexcept { return name_; }
  const PageMeta& meta() const noexcept { return meta_; }
  const PageTrees& trees() const noexcept { return tables_.trees; }
  /// Compares the record of the last commit with the tables, whose contents have this checksum.
  void check_commit(std::uint64_t contents) const {
    CommitRecord record;
    for (const auto& [name, tree] : trees()) record.add_table(name, tree);
    if (record.finish(meta().transaction, contents) != tables_.commit_record)
      damaged(meta().main.root, "the tables do not match the checksum of the last commit");
  }

  /// Returns an empty tree if there is no such table.
  PageTree tree(std::string_view table) const {
    const auto found = tables_.trees.find(table);
    return found == tables_.trees.end() ? PageTree() : found->second;
  }
  std::uint64_t bytes(std::string_view table) const { return tree(table).pages() * meta_.page_size; }

  /// A reader that reports no corruption, for tables that are also read with `each`.
  TableReader silent_reader(std::string_view table) const {
    return {*file_, meta_, tree(table), [](auto, auto) {}};
  }

  /// Calls `visit` with every row of a table, and reports corrupt pages.
  /// **Errors** those of the progress callback.
  template <class Visit>
  Result<void> each(std::string_view table, Visit visit) {
    constexpr std::uint64_t step = std::uint64_t{1} << 20;
    TableReader rows(*file_, meta_, tree(table), reporter());
    std::uint64_t reported = 0;
    while (const auto row = rows.next()) {
      // LMDB reads such a row, but refuses to replace or delete it.
      if (row->is_table && !quiet_) damaged(row->page, "a row is marked as a table");
      visit(*row);
      if (rows.bytes_read() - reported < step) continue;
      if (auto proceed = progress_->read(rows.bytes_read() - reported); !proceed) return proceed;
      reported = rows.bytes_read();
    }
    return progress_->read(rows.bytes_read() - reported);
  }

  /// While quiet, corrupt pages are skipped without a report, because a later pass reports them.
  void set_quiet(bool quiet) noexcept { quiet_ = quiet; }
  bool is_quiet() const noexcept { return quiet_; }

  /// How many corrupt pages were skipped.
  std::uint64_t pages_damaged() const noexcept { return pages_damaged_; }

  void damaged(std::uint64_t page, std::string_view what) const {
    damages_->add({name_, page * meta_.page_size, std::string(what)});
  }

 private:
  DamagedPage reporter() {
    return [this](std::uint64_t page, PageFault fault) {
      ++pages_damaged_;
      if (quiet_) return;
      if (!fault.is_io_fault) return damaged(page, fault.what);
      damages_->add_unreadable({name_, page * meta_.page_size, std::string(fault.what)});
    };
  }

  const PageFile* file_;
  PageMeta meta_;
  std::string name_;
  Damages* damages_;
  InspectionProgress* progress_;
  NamedTables tables_;
  bool quiet_ = false;
  std::uint64_t pages_damaged_ = 0;
};

/// Reads the log's summary into `out`; with `check`, also verifies every row.
/// **Errors** those of the progress callback.
Result<void> inspect_log(InspectedFile& file, bool check, InspectedStore& out);
/// The same for the state. `out` must hold the log's summary, which determines the table sets in use.
Result<void> inspect_state(InspectedFile& file, bool check, InspectedStore& out);
/// Reads only the shard rows, which hold the applied indexes. `out` must be as for `inspect_state`.
Result<void> inspect_applied(InspectedFile& file, InspectedStore& out);
/// Adds the journal at `path`, if the directory has one. `out` must hold the summary of `log` as of `meta`.
/// Returns false if a running node may have overwritten frames meanwhile; the log must then be read again.
/// **Errors** those of `scan_journal` and `JournalFile::open`.
Result<bool> inspect_journal(const std::string& path, const PageFile& log, const PageMeta& meta,
                             const JournalScanOptions& options, InspectedStore& out);

/// A value for `JournalScanOptions::ends_before`. It ends the scan before the trim of a checkpoint that a
/// running node wrote after `meta`, so that the log still continues from `found`. The arguments must outlive
/// it.
std::function<bool(const FrameContents&)> trims_newer_state(const PageFile& state, const PageMeta& meta,
                                                            const InspectedStore& found);

/// The first shard whose log does not continue from its state; none if log and state match.
std::optional<ShardId> find_log_gap(const InspectedStore& store);

}  // namespace peerq::storage
