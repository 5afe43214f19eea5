#include "adapters/storage/integrity/page_guard.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/futex.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <ctime>

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/lmdb/page_view.hpp"
#include "os/descriptors.hpp"

namespace peerq::storage {

namespace {

constexpr std::uintptr_t memory_page_min = 4096;

/// Brings the range into memory, and returns false if a part of it cannot be read. The answer holds until the
/// system evicts the pages. Touching a page that the disk fails to deliver would raise SIGBUS, and a library
/// must not install a handler for that.
///
/// A futex wait makes the kernel read one word and report a fault as EFAULT. It returns at once, because the
/// word differs or the timeout is zero. Unlike MADV_POPULATE_READ, this works before Linux 5.14.
bool is_memory_readable(const void* start, std::size_t size) noexcept {
  constexpr std::uint32_t unlikely_word = 0x9e3779b9;
  const timespec no_wait{};
  const auto begin = reinterpret_cast<std::uintptr_t>(start);
  for (std::uintptr_t at = begin; at < begin + size; at += memory_page_min - at % memory_page_min) {
    const std::uintptr_t word = at - at % sizeof(unlikely_word);
    if (::syscall(SYS_futex, word, FUTEX_WAIT_PRIVATE, unlikely_word, &no_wait) != 0 && errno == EFAULT)
      return false;
  }
  return true;
}

constexpr std::size_t map_step = std::size_t{1} << 20;
/// How long a page is assumed to stay in memory after it was loaded.
constexpr auto page_residence = std::chrono::seconds(1);

/// The child of a branch that leads to `key` or, if `before`, to the keys just before it.
std::size_t child_for(const PageView& page, Bytes key, bool before) noexcept {
  std::size_t low = 0;
  std::size_t high = page.count();
  while (high - low > 1) {
    const std::size_t middle = low + (high - low) / 2;
    const int order = key_order(page.key(middle), key);
    (order < 0 || (order == 0 && !before) ? low : high) = middle;
  }
  return low;
}

Result<void> ignore_row(const PageView& /*leaf*/, std::size_t /*at*/) { return {}; }

}  // namespace

bool PageRange::holds(Bytes key) const noexcept {
  return known_ && (!has_low_ || key_order(as_bytes(low_), key) <= 0) &&
         (!has_high_ || key_order(key, as_bytes(high_)) < 0);
}

void PageRange::set(std::optional<Bytes> low, std::optional<Bytes> high) {
  known_ = true;
  has_low_ = low.has_value();
  has_high_ = high.has_value();
  low_.assign(low ? as_text(*low) : std::string_view());
  high_.assign(high ? as_text(*high) : std::string_view());
}

Error PageGuard::damaged(std::uint64_t number, const char* what) const {
  return damaged_page(path_, number, what);
}

Result<std::unique_ptr<PageGuard>> PageGuard::open(const std::string& path, std::size_t map_size) {
  Descriptor file(os::open_file(path, O_RDONLY));
  if (!file && errno == ENOENT) return std::unique_ptr<PageGuard>();
  if (!file) return read_error(errno, path);
  std::unique_ptr<PageGuard> guard(new PageGuard(path, std::move(file)));
  guard->planned_map_ = map_size;
  if (auto mapped = guard->map_file(); !mapped) return std::move(mapped).error();
  if (guard->file_size_ == 0) return std::unique_ptr<PageGuard>();
  return guard;
}

PageGuard::~PageGuard() {
  if (base_ != nullptr) munmap(const_cast<std::byte*>(base_), mapped_);
}

/// Maps the file at its current size. The map may be longer, but must not be touched beyond the file's end.
Result<void> PageGuard::map_file() {
  struct stat facts{};
  if (fstat(descriptor_.number(), &facts) != 0) return read_error(errno, path_);
  file_size_ = static_cast<std::uint64_t>(facts.st_size);
  if (file_size_ <= mapped_) return {};
  const std::size_t size = file_size_ <= planned_map_
                               ? planned_map_
                               : (file_size_ + file_size_ / 2 + map_step) / map_step * map_step;
  if (base_ != nullptr) munmap(const_cast<std::byte*>(base_), mapped_);
  void* base = mmap(nullptr, size, PROT_READ, MAP_SHARED | MAP_NORESERVE, descriptor_.number(), 0);
  base_ = base == MAP_FAILED ? nullptr : static_cast<const std::byte*>(base);
  mapped_ = base_ == nullptr ? 0 : size;
  if (base_ == nullptr) return read_error(errno, path_);
  return {};
}

/// The pages must lie in the file.
ReadResult PageGuard::load_pages(std::uint64_t first, std::uint64_t count) const {
  for (std::uint64_t number = first; number < first + count; ++number) {
    if (!is_memory_readable(base_ + number * page_size_, page_size_))
      return IoFault(damaged(number, page_io_fault));
  }
  return {};
}

ReadResult PageGuard::check_value(Bytes value) const {
  // A value on overflow pages begins right after a page's header. Any other lies on its leaf, which LMDB has
  // just read, and needs no system call.
  const auto offset = reinterpret_cast<std::uintptr_t>(value.data()) % memory_page_min;
  if (offset != page_header_size || is_memory_readable(value.data(), value.size())) return {};
  return IoFault({errc::corrupt, fmt::format("{}: a page {}", path_, page_io_fault)});
}

Result<PageMeta> PageGuard::newest_meta() {
  const Bytes file(base_, file_size_);
  if (!is_memory_readable(base_, 1)) return damaged(0, page_io_fault);
  const Bytes start = file.first(std::min(file.size(), size_of_meta_pages(file)));
  if (!is_memory_readable(start.data(), start.size())) return damaged(1, page_io_fault);
  auto meta = read_newest_meta(path_, start);
  if (!meta) return meta;
  page_size_ = meta->page_size;
  last_page_ = meta->last_page;
  checked_.resize(last_page_ + 1, false);
  return meta;
}

/// The number of overflow pages that a large row occupies, from the header of the first one. LMDB trusts this
/// number when it frees the row. If the header is unreadable, it is the number that the row needs; the error
/// then comes when the value is used.
Result<std::uint64_t> PageGuard::overflow_length(const PageView& leaf, std::size_t at) const {
  const std::uint64_t first = leaf.large_page(at);
  if ((first + leaf.large_count(at)) * page_size_ > file_size_)
    return damaged(leaf.number(), "a row lies outside the file");
  if (!load_pages(first, 1)) return leaf.large_count(at);
  const PageView large(base_ + first * page_size_, page_size_);
  if (!large.starts_overflow(first, leaf.large_count(at), last_page_))
    return damaged(first, "has the header of a different page");
  return std::uint64_t{large.overflow_pages()};
}

ReadResult PageGuard::check_page(const PageTree& tree, std::uint64_t number, bool leaf,
                                 const std::optional<Bytes>& low, const std::optional<Bytes>& high) {
  if (number > last_page_ || (number + 1) * page_size_ > file_size_)
    return damaged(number, "lies outside the file");
  if (number >= loaded_.size()) loaded_.resize(number + 1, false);
  if (!loaded_[number]) {
    if (auto loaded = load_pages(number, 1); !loaded) return loaded;
    loaded_[number] = true;
  }
  if (checked_[number]) return {};
  const PageView page(base_ + number * page_size_, page_size_);
  if (const char* fault = page.fault(number, leaf, last_page_, low, high, false))
    return damaged(number, fault);
  for (std::size_t at = 0; leaf && at < page.count(); ++at) {
    if (page.node_flags(at) != node_is_large) continue;
    const auto length = overflow_length(page, at);
    if (!length) return length.error();
    // Either the row has surplus pages or its length is corrupt. Only the table's total of overflow pages can
    // tell which.
    if (*length != page.large_count(at)) return check_tree(tree);
  }
  checked_[number] = true;
  return {};
}

ReadResult PageGuard::descend(const PageTree& tree, Bytes key, Side side, bool with_neighbours,
                              Descent& descent) {
  std::uint64_t number = tree.root;
  for (std::uint16_t level = 1;; ++level) {
    if (auto good = check_page(tree, number, level == tree.depth, descent.low, descent.high); !good)
      return good;
    if (level == tree.depth) return {};
    const PageView page(base_ + number * page_size_, page_size_);
    const std::size_t at = child_for(page, key, side == Side::before);
    const auto check_child = [&](std::size_t child) {
      const auto low = child == 0 ? descent.low : std::optional(page.key(child));
      const auto high = child + 1 < page.count() ? std::optional(page.key(child + 1)) : descent.high;
      return check_page(tree, page.child(child), level + 1 == tree.depth, low, high);
    };
    descent.first = at == 0;
    descent.last = at + 1 == page.count();
    if (with_neighbours && !descent.first) {
      if (auto good = check_child(at - 1); !good) return good;
    }
    if (with_neighbours && !descent.last) {
      if (auto good = check_child(at + 1); !good) return good;
    }
    if (at > 0) descent.low = page.key(at);
    if (!descent.last) descent.high = page.key(at + 1);
    number = page.child(at);
  }
}

ReadResult PageGuard::check_key(const PageTree& tree, Bytes key, PageRange& seen) {
  if (tree.depth == 0) return {};
  if (seen.holds(key)) return {};
  const std::lock_guard lock(mutex_);
  if (const auto now = std::chrono::steady_clock::now(); now - loaded_since_ >= page_residence) {
    loaded_.assign(loaded_.size(), false);
    loaded_since_ = now;
  }
  Descent found;
  if (auto good = descend(tree, key, Side::at, true, found); !good) return good;
  // A step to the next or previous row may leave the branch.
  if (Descent next; found.last && found.high) {
    if (auto good = descend(tree, *found.high, Side::at, false, next); !good) return good;
  }
  if (Descent before; found.first && found.low) {
    if (auto good = descend(tree, *found.low, Side::before, false, before); !good) return good;
  }
  seen.set(found.low, found.high);
  return {};
}

/// Checks every page of a tree and compares the counts with the tree's statistics.
class PageGuard::Walk {
 public:
  Walk(PageGuard& guard, std::vector<bool>& used, bool numbers)
      : guard_(&guard), used_(&used), numbers_(numbers) {}

  /// Calls `visit(page, at)` for every row in order.
  template <class Visit>
  ReadResult tree(const PageTree& tree, Visit visit) {
    if (tree.depth == 0) return {};
    if (auto walked = page(tree.root, tree.depth, {}, {}, visit); !walked) return walked;
    const bool counted = found_.rows == tree.rows && found_.leaf_pages == tree.leaf_pages &&
                         found_.branch_pages == tree.branch_pages &&
                         found_.overflow_pages == tree.overflow_pages;
    if (!counted) return guard_->damaged(tree.root, "rows or pages are missing");
    return {};
  }

 private:
  template <class Visit>
  ReadResult page(std::uint64_t number, std::uint16_t levels, std::optional<Bytes> low,
                  std::optional<Bytes> high, Visit& visit) {
    if (auto taken = take(number, 1); !taken) return taken;
    const PageView view(guard_->base_ + number * guard_->page_size_, guard_->page_size_);
    if (const char* fault = view.fault(number, levels == 1, guard_->last_page_, low, high, numbers_))
      return guard_->damaged(number, fault);
    ++(levels == 1 ? found_.leaf_pages : found_.branch_pages);
    for (std::size_t at = 0; at < view.count(); ++at) {
      const auto from = at == 0 ? low : std::optional(view.key(at));
      const auto to = at + 1 < view.count() ? std::optional(view.key(at + 1)) : high;
      auto done = levels == 1 ? row(view, at, visit)
                              : page(view.child(at), static_cast<std::uint16_t>(levels - 1), from, to, visit);
      if (!done) return done;
    }
    return {};
  }

  template <class Visit>
  ReadResult row(const PageView& view, std::size_t at, Visit& visit) {
    const bool ascends = !last_ || key_order(*last_, view.key(at), numbers_) < 0;
    if (!ascends) return guard_->damaged(view.number(), "holds keys that are out of order");
    last_ = view.key(at);
    ++found_.rows;
    if (view.node_flags(at) == node_is_large) {
      const auto length = guard_->overflow_length(view, at);
      if (!length) return length.error();
      if (auto taken = take(view.large_page(at), *length); !taken) return taken;
      found_.overflow_pages += *length;
    }
    return visit(view, at);
  }

  /// Loads `count` pages and marks them as used. They must lie in the file and must not be used already.
  ReadResult take(std::uint64_t number, std::uint64_t count) {
    const bool inside = number >= 2 && number <= guard_->last_page_ &&
                        count <= guard_->last_page_ - number + 1 &&
                        (number + count) * guard_->page_size_ <= guard_->file_size_;
    if (!inside) return guard_->damaged(number, "lies outside the file");
    for (std::uint64_t i = number; i < number + count; ++i) {
      if ((*used_)[i]) return guard_->damaged(i, "is used twice");
      (*used_)[i] = true;
    }
    return guard_->load_pages(number, count);
  }

  PageGuard* guard_;
  std::vector<bool>* used_;
  bool numbers_;
  PageTree found_;
  std::optional<Bytes> last_;
};

/// Checks all pages of a table at once.
ReadResult PageGuard::check_tree(const PageTree& tree) {
  std::vector<bool> used(last_page_ + 1, false);
  if (auto good = Walk(*this, used, false).tree(tree, ignore_row); !good) return good;
  for (std::uint64_t number = 0; number <= last_page_; ++number) {
    if (used[number]) checked_[number] = true;
  }
  return {};
}

/// Checks the free lists and marks their pages in `pages`. LMDB allocates from these lists, so they must not
/// contain a page that is in use. A stale list left by a lost write shows as a missing newest commit, or as
/// page counts that do not add up.
Result<void> PageGuard::check_free(const PageMeta& meta, std::vector<bool>& used, std::vector<bool>& pages) {
  std::uint64_t newest = 0;
  auto walked =
      Walk(*this, used, true).tree(meta.free, [&](const PageView& view, std::size_t at) -> Result<void> {
        const bool large = view.node_flags(at) == node_is_large;
        const std::byte* data =
            large ? base_ + view.large_page(at) * page_size_ + page_header_size : view.data(at);
        const std::uint64_t slots = view.data_size(at) / 8;
        const std::uint64_t count = slots == 0 ? 0 : page_number_at<std::uint64_t>(data);
        if (view.key(at).size() != 8 || slots == 0 || count >= slots)
          return damaged(view.number(), "a free list is damaged");
        std::uint64_t above = last_page_ + 1;
        for (std::uint64_t i = 1; i <= count; ++i) {
          const auto number = page_number_at<std::uint64_t>(data + i * 8);
          if (number < 2 || number >= above || pages[number])
            return damaged(view.number(), "a free list is damaged");
          pages[number] = true;
          above = number;
        }
        newest = page_number_at<std::uint64_t>(view.key(at).data());
        return {};
      });
  if (!walked) return walked;
  const bool last_is_there = meta.free.rows == 0 || newest == meta.transaction;
  return last_is_there ? Result<void>() : Result<void>(damaged(meta.free.root, "a free list is missing"));
}

Result<PageTrees> PageGuard::read_trees(const PageTree& main) {
  PageTrees out;
  std::vector<bool> used(last_page_ + 1, false);
  auto walked =
      Walk(*this, used, false).tree(main, [&](const PageView& view, std::size_t at) -> Result<void> {
        if (view.node_flags(at) != node_is_table) return {};
        const auto tree = view.data_size(at) == page_tree_size ? read_page_tree(view.data(at)) : std::nullopt;
        if (!tree) return damaged(view.number(), "a table descriptor is damaged");
        out.emplace(as_text(view.key(at)), *tree);
        return {};
      });
  if (!walked) return std::move(walked).error();
  return out;
}

Result<void> PageGuard::check_start(bool whole) {
  const std::lock_guard lock(mutex_);
  auto meta = newest_meta();
  if (!meta) return std::move(meta).error();
  // A running node may have extended the file since it was opened here.
  if (auto mapped = map_file(); !mapped) return mapped;
  auto tables = read_trees(meta->main);
  if (!tables) return std::move(tables).error();
  std::vector<bool> used(last_page_ + 1, false);
  std::vector<bool> free(last_page_ + 1, false);
  if (auto good = check_free(*meta, used, free); !good) return good;
  if (auto good = Walk(*this, used, false).tree(meta->main, ignore_row); !good) return good;
  for (const auto& [name, tree] : *tables) {
    if (!whole) break;
    if (auto good = Walk(*this, used, false).tree(tree, ignore_row); !good) return good;
  }
  for (std::uint64_t number = 0; number <= last_page_; ++number) {
    if (used[number] && free[number]) return damaged(number, "is in use and in a free list");
  }
  std::uint64_t pages = 2 + meta->main.pages() + meta->free.pages();
  for (const auto& [name, tree] : *tables) pages += tree.pages();
  pages += static_cast<std::uint64_t>(std::count(free.begin(), free.end(), true));
  if (pages != last_page_ + 1) return damaged(meta->free.root, "pages are neither in use nor free, or both");
  return {};
}

void PageGuard::forget_checks() {
  const std::lock_guard lock(mutex_);
  checked_.assign(checked_.size(), false);
}

Result<PageTrees> PageGuard::trees(std::uint64_t transaction) {
  const std::lock_guard lock(mutex_);
  if (auto mapped = map_file(); !mapped) return std::move(mapped).error();
  auto meta = newest_meta();
  if (!meta) return std::move(meta).error();
  if (meta->transaction != transaction) return damaged(0, "does not match the last commit");
  return read_trees(meta->main);
}

}  // namespace peerq::storage
