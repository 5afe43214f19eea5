#include "adapters/storage/lmdb/free_pages.hpp"

#include <fcntl.h>

#include <algorithm>
#include <sstream>
#include <vector>

#include "adapters/storage/lmdb/page_view.hpp"

namespace peerq::storage {

/// LMDB lists readers only as text: a heading, then lines of process, thread and commit, with "-" for an idle
/// reader.
std::uint64_t oldest_commit_in_use(const LmdbEnvironment& environment, std::uint64_t last) {
  const auto visit = [](const char* line, void* context) {
    std::istringstream fields(line);
    std::string process;
    std::string thread;
    std::uint64_t commit = 0;
    auto& oldest = *static_cast<std::uint64_t*>(context);
    if (fields >> process >> thread >> commit) oldest = std::min(oldest, commit);
    return 0;
  };
  return mdb_reader_list(environment.get(), visit, &last) < 0 ? 0 : last;
}

namespace {

/// The pages freed by commits before the oldest one in use, in ascending order. This is LMDB's own rule for
/// reuse (mdb_page_alloc).
Result<std::vector<std::uint64_t>> reusable_pages(const LmdbEnvironment& environment) {
  constexpr MDB_dbi free_lists = 0;
  auto reader = environment.begin_read();
  if (!reader) return std::move(reader).error();
  const std::uint64_t oldest = oldest_commit_in_use(environment, mdb_txn_id(reader->get()));
  std::vector<std::uint64_t> pages;
  LmdbCursor cursor;
  MDB_val key{};
  MDB_val value{};
  int code = cursor.open(reader->get(), free_lists);
  while (code == 0 && (code = mdb_cursor_get(cursor.get(), &key, &value, MDB_NEXT)) == 0) {
    if (page_number_at<std::uint64_t>(bytes_of(key).data()) >= oldest) break;
    const std::byte* list = bytes_of(value).data();  // a count, then the page numbers
    for (auto at = page_number_at<std::uint64_t>(list); at > 0; --at)
      pages.push_back(page_number_at<std::uint64_t>(list + at * 8));
  }
  if (code != 0 && code != MDB_NOTFOUND) return lmdb_error(code, environment.folder());
  std::sort(pages.begin(), pages.end());
  return pages;
}

}  // namespace

Result<void> punch_free_pages(LmdbEnvironment& environment) {
  // Holding the write transaction keeps LMDB from reusing the pages meanwhile.
  const auto writer = environment.begin_write();
  if (!writer) return writer.error();
  const auto pages = reusable_pages(environment);
  if (!pages) return pages.error();
  const std::uint64_t page_size = environment.page_size();
  for (std::size_t first = 0, end = 0; first < pages->size(); first = end) {
    while (end < pages->size() && (*pages)[end] - (*pages)[first] == end - first) ++end;
    if (fallocate(environment.descriptor(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                  static_cast<off_t>((*pages)[first] * page_size),
                  static_cast<off_t>((end - first) * page_size)) != 0) {
      return errc::not_supported;
    }
  }
  return {};
}

void attach_environment(DiskSpace& space, DataFile file,
                        const std::shared_ptr<LmdbEnvironment>& environment) {
  space.attach(file, environment->descriptor(), [weak = std::weak_ptr(environment)] {
    // After a failure the blocks stay with the file, and the write that needs them reports a full disk.
    if (const auto open = weak.lock()) (void)punch_free_pages(*open);
  });
}

}  // namespace peerq::storage
