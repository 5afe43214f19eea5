#pragma once
// One data file as one commit left it, while it is being inspected.

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "peerq/port/store_copy.hpp"
#include "storage/inspect/inspected_store.hpp"
#include "storage/inspect/table_reader.hpp"
#include "storage/lmdb/page_file.hpp"

namespace peerq::storage {

/// How far an inspection is. **Thread** one at a time.
class InspectionProgress {
 public:
  InspectionProgress(port::Look& callback, std::uint64_t all) : callback_(&callback), all_(all) {}

  /// So much more was read. **Errors** the looker's own.
  Result<void> read(std::uint64_t bytes) {
    done_ += bytes;
    return *callback_ ? (*callback_)(std::min(done_, all_), all_) : Result<void>();
  }

 private:
  port::Look* callback_;
  std::uint64_t all_;
  std::uint64_t done_ = 0;
};

/// **Thread** one at a time. All arguments outlive it.
class InspectedFile {
 public:
  /// `name` is the file's inside the directory.
  InspectedFile(const PageFile& file, const PageMeta& meta, std::string name, Damages& damages,
                InspectionProgress& progress)
      : file_(&file), meta_(meta), name_(std::move(name)), damages_(&damages), progress_(&progress) {
    tables_ = read_tables(file, meta, reporter());
  }

  InspectedFile(const InspectedFile&) = delete;
  InspectedFile& operator=(const InspectedFile&) = delete;

  const PageMeta& meta() const noexcept { return meta_; }
  const PageTrees& trees() const noexcept { return tables_.trees; }
  const std::string& commit_record() const noexcept { return tables_.commit_record; }

  /// Of an unknown table: one without rows.
  PageTree tree(std::string_view table) const {
    const auto found = tables_.trees.find(table);
    return found == tables_.trees.end() ? PageTree() : found->second;
  }
  std::uint64_t bytes(std::string_view table) const { return tree(table).pages() * meta_.page_size; }

  /// For who looks beside `each`, which reports what is damaged.
  TableReader silent_reader(std::string_view table) const {
    return {*file_, meta_, tree(table), [](auto, auto) {}};
  }

  /// Calls `visit` with every row of a table. **Errors** those of the progress.
  template <class Visit>
  Result<void> each(std::string_view table, Visit visit) {
    constexpr std::uint64_t step = std::uint64_t{1} << 20;
    TableReader rows(*file_, meta_, tree(table), reporter());
    std::uint64_t reported = 0;
    while (const auto row = rows.next()) {
      visit(*row);
      if (rows.bytes_read() - reported < step) continue;
      if (auto proceed = progress_->read(rows.bytes_read() - reported); !proceed) return proceed;
      reported = rows.bytes_read();
    }
    return progress_->read(rows.bytes_read() - reported);
  }

  /// Damaged pages are left out without a word: another reading reports them.
  void set_quiet(bool quiet) noexcept { quiet_ = quiet; }
  bool is_quiet() const noexcept { return quiet_; }

  /// How many pages were left out.
  std::uint64_t pages_damaged() const noexcept { return pages_damaged_; }

  void damaged(std::uint64_t page, std::string_view what) const {
    damages_->add({name_, page * meta_.page_size, std::string(what)});
  }

 private:
  DamagedPage reporter() {
    return [this](std::uint64_t page, std::string_view what) {
      ++pages_damaged_;
      if (!quiet_) damaged(page, what);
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

/// `check`: every row, not only what is shown. **Errors** those of the progress.
Result<void> inspect_log(InspectedFile& file, bool check, InspectedStore& out);
/// `out` has what the log says: it names the tables that are in use.
Result<void> inspect_state(InspectedFile& file, bool check, InspectedStore& out);
/// Only how far the shards' states are; `out` as for the whole.
Result<void> inspect_applied(InspectedFile& file, InspectedStore& out);

/// The first shard whose log cannot take its state on; none: the two belong together.
std::optional<ShardId> find_log_gap(const InspectedStore& store);

}  // namespace peerq::storage
