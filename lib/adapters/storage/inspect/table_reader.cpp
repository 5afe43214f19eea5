#include "adapters/storage/inspect/table_reader.hpp"

#include <algorithm>
#include <utility>

#include "adapters/storage/integrity/commit_record.hpp"

namespace peerq::storage {

namespace {

PageFault fault_of_failed_read(const Error& error) {
  if (error == errc::corrupt) return {"cannot be read"};
  return {.what = page_io_fault, .is_io_fault = true};
}

}  // namespace

TableReader::TableReader(const PageFile& file, const PageMeta& meta, const PageTree& tree,
                         DamagedPage damaged)
    : file_(&file), meta_(meta), tree_(tree), damaged_(std::move(damaged)), levels_(tree.depth) {}

/// Describes what is wrong with the page; null if it is valid.
const char* TableReader::fault_of(const Level& level, std::uint64_t number) const {
  return view(level).fault(number, depth_ == tree_.depth, meta_.last_page, level.low, level.high, numbers_);
}

/// Reads the page as the next level. Returns false if it is corrupt.
bool TableReader::descend(std::uint64_t number, std::optional<Bytes> low, std::optional<Bytes> high) {
  Level& next = level(++depth_);
  next.bytes.resize(meta_.page_size);
  next.at = 0;
  next.low = low;
  next.high = high;
  const auto got = file_->read(number * meta_.page_size, next.bytes);
  bytes_read_ += meta_.page_size;
  const char* what = got ? fault_of(next, number) : nullptr;
  if (got && what == nullptr) return true;
  damaged_(number, got ? PageFault{what} : fault_of_failed_read(got.error()));
  rows_.reset();
  --depth_;
  return false;
}

/// The current level must be a branch.
bool TableReader::descend_into_next_child() {
  Level& here = level(depth_);
  const PageView page = view(here);
  const std::size_t at = here.at++;
  const auto low = at == 0 ? here.low : std::optional(page.key(at));
  const auto high = at + 1 < page.count() ? std::optional(page.key(at + 1)) : here.high;
  return descend(page.child(at), low, high);
}

void TableReader::start() {
  started_ = true;
  depth_ = 0;
  if (tree_.depth != 0) descend(tree_.root, std::nullopt, std::nullopt);
}

std::optional<PageRow> TableReader::next() {
  if (!started_) start();
  while (depth_ > 0) {
    Level& here = level(depth_);
    if (here.at == view(here).count()) {
      if (--depth_ == 0) check_end();
    } else if (depth_ < tree_.depth) {
      descend_into_next_child();
    } else if (auto row = take_row()) {
      return row;
    }
  }
  return std::nullopt;
}

/// The next row of the current leaf; none if its overflow pages are corrupt.
std::optional<PageRow> TableReader::take_row() {
  Level& here = level(depth_);
  const PageView page = view(here);
  const std::size_t at = here.at++;
  if (rows_) ++*rows_;
  PageRow row{.key = page.key(at), .value = {}, .page = page.number()};
  if (page.node_flags(at) == node_is_large) {
    if (!read_large(page, at)) return std::nullopt;
    row.value = Bytes(large_).subspan(page_header_size);
  } else {
    row.value = Bytes(page.data(at), page.data_size(at));
    row.is_table = page.node_flags(at) == node_is_table;
  }
  return row;
}

/// Reads a value from its overflow pages. Values have no size limit, because a free list grows with the file;
/// memory is allocated only once the first page has confirmed the size.
bool TableReader::read_large(const PageView& page, std::size_t at) {
  const std::uint64_t number = page.large_page(at);
  const std::uint64_t offset = number * meta_.page_size;
  const std::uint64_t size = page_header_size + page.data_size(at);
  const auto report = [&](PageFault fault) {
    damaged_(number, fault);
    return false;
  };
  large_.resize(std::min(size, meta_.page_size));
  if (const auto got = file_->read(offset, large_); !got) return report(fault_of_failed_read(got.error()));
  if (!PageView(large_.data(), meta_.page_size)
           .starts_overflow(number, page.large_count(at), meta_.last_page))
    return report({"has the header of a different page"});
  if (size > meta_.page_size) {
    if (offset + size > file_->size()) return report({"cannot be read"});
    large_.resize(size);
    if (const auto got = file_->read(offset + meta_.page_size, std::span(large_).subspan(meta_.page_size));
        !got)
      return report(fault_of_failed_read(got.error()));
  }
  bytes_read_ += size;
  return true;
}

/// Checks the row count: a stale branch page can hide whole leaves.
void TableReader::check_end() {
  if (rows_ && *rows_ != tree_.rows) damaged_(tree_.root, {"rows are missing below it"});
  rows_.reset();
}

void TableReader::seek(Bytes from) {
  start();
  rows_.reset();
  while (depth_ > 0) {
    Level& here = level(depth_);
    const PageView page = view(here);
    const bool leaf = depth_ == tree_.depth;
    // In a branch, find the last child whose key is not greater than `from`. The first key is unused.
    std::size_t low = leaf ? 0 : 1;
    std::size_t high = page.count();
    while (low < high) {
      const std::size_t middle = low + (high - low) / 2;
      const int order = key_order(page.key(middle), from, numbers_);
      if (leaf ? order < 0 : order <= 0) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    here.at = leaf ? low : low - 1;
    // If the child is corrupt, reading continues with the next child.
    if (leaf || !descend_into_next_child()) return;
  }
}

std::optional<PageRow> TableReader::last() {
  start();
  rows_.reset();
  while (depth_ > 0) {
    Level& here = level(depth_);
    here.at = view(here).count() - 1;
    if (depth_ == tree_.depth) return take_row();
    if (!descend_into_next_child()) break;
  }
  return std::nullopt;
}

NamedTables read_tables(const PageFile& file, const PageMeta& meta, const DamagedPage& damaged) {
  NamedTables out;
  TableReader reader(file, meta, meta.main, damaged);
  while (const auto row = reader.next()) {
    if (!row->is_table) {
      if (as_text(row->key) == commit_key) out.commit_record = as_text(row->value);
      continue;
    }
    const auto tree = row->value.size() == 48 ? read_page_tree(row->value.data()) : std::nullopt;
    if (tree) {
      out.trees.emplace(as_text(row->key), *tree);
    } else {
      damaged(row->page, {"a table descriptor is damaged"});
    }
  }
  return out;
}

}  // namespace peerq::storage
