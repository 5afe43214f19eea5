#include "adapters/storage/shrink/page_transaction.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>

#include "adapters/storage/lmdb/free_pages.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::storage {

Result<PageTransaction> PageTransaction::begin(LmdbEnvironment& environment) {
  const std::string path = environment.folder() + "/data.mdb";
  environment.check_readers();
  auto lock = environment.begin_write();
  if (!lock) return std::move(lock).error();
  const std::uint64_t last_commit = mdb_txn_id(lock->get()) - 1;
  if (!environment.commit_counter().is_at(last_commit))
    return Error(errc::not_supported, environment.folder() + "/lock.mdb: has an unknown layout");
  Descriptor copy(fcntl(environment.descriptor(), F_DUPFD_CLOEXEC, STDERR_FILENO + 1));
  if (copy.number() < 0) return read_error(errno, path);
  PageTransaction out(environment, std::move(*lock), PageFile(path, std::move(copy)));

  const std::uint64_t page_size = environment.page_size();
  PageBytes start(2 * page_size);
  if (auto got = out.file_.read(0, start); !got) return std::move(got).error();
  const auto meta = read_newest_meta(path, start);
  if (!meta) return meta.error();
  if (meta->transaction != last_commit) return out.damaged(0, "does not match the last commit");
  out.base_ = *meta;
  const Bytes page = Bytes(start).subspan(last_commit % 2 * page_size, page_size);
  out.base_page_.assign(page.begin(), page.end());
  MDB_envinfo info{};
  mdb_env_info(environment.get(), &info);
  out.map_size_ = info.me_mapsize;
  return out;
}

bool PageTransaction::has_older_reader() const {
  return oldest_commit_in_use(*environment_, base_.transaction) < base_.transaction;
}

Result<PageTrees> PageTransaction::read_tables() const {
  PageTrees tables;
  if (auto read = read_tables({base_.main.root, base_.main.depth}, tables); !read)
    return std::move(read).error();
  return tables;
}

Result<void> PageTransaction::read_tables(const PageLink& link, PageTrees& tables) const {
  const auto bytes = read_page(link);
  if (!bytes) return bytes.error();
  const PageView page(bytes->data(), base_.page_size);
  for (std::size_t at = 0; at < page.count(); ++at) {
    if (!page.leaf()) {
      if (auto read = read_tables(link.child(page, at), tables); !read) return read;
    } else if (page.node_flags(at) == node_is_table) {
      const auto tree = page.data_size(at) == page_tree_size ? read_page_tree(page.data(at)) : std::nullopt;
      if (!tree) return damaged(link.number, "a table descriptor is damaged");
      tables.emplace(as_text(page.key(at)), *tree);
    }
  }
  return {};
}

Result<PageBytes> PageTransaction::read_page(const PageLink& link, bool numbers) const {
  if (link.number > base_.last_page) return damaged(link.number, "lies outside the file");
  PageBytes bytes(base_.page_size);
  if (auto got = file_.read(link.number * base_.page_size, bytes); !got) return std::move(got).error();
  const char* const fault =
      PageView(bytes.data(), base_.page_size)
          .fault(link.number, link.height == 1, base_.last_page, link.low, link.high, numbers);
  if (fault != nullptr) return damaged(link.number, fault);
  return bytes;
}

Result<PageBytes> PageTransaction::read_overflow(const PageView& leaf, std::size_t at) const {
  const std::uint64_t first = leaf.large_page(at);
  const std::uint64_t page_size = base_.page_size;
  PageBytes bytes(page_size);
  if (auto got = file_.read(first * page_size, bytes); !got) return std::move(got).error();
  const PageView start(bytes.data(), page_size);
  if (!start.starts_overflow(first, leaf.large_count(at), base_.last_page))
    return damaged(first, "has the header of a different page");
  bytes.resize(start.overflow_pages() * page_size);
  if (auto got = file_.read((first + 1) * page_size, std::span(bytes).subspan(page_size)); !got)
    return std::move(got).error();
  return bytes;
}

int PageTransaction::write_at(std::uint64_t offset, Bytes bytes) const noexcept {
  while (!bytes.empty()) {
    const ssize_t put =
        ::pwrite(environment_->descriptor(), bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (put < 0 && errno == EINTR) continue;
    if (put <= 0) return put < 0 ? errno : ENOSPC;
    bytes = bytes.subspan(static_cast<std::size_t>(put));
    offset += static_cast<std::uint64_t>(put);
  }
  return 0;
}

Error PageTransaction::write_error(int code, bool may_be_full) const {
  Error error = file_error(code, file_.path(), "cannot be written");
  if (may_be_full && error == errc::storage_full) return error;
  environment_->refuse_writes();
  return {errc::node_failed, std::move(error.detail)};
}

Result<void> PageTransaction::write(std::uint64_t number, PageBytes& pages) {
  PEERQ_ASSERT(number >= 2);
  const std::uint64_t offset = number * base_.page_size;
  if (offset + pages.size() > map_size_) return lmdb_error(MDB_MAP_FULL, file_.path());
  set_page_number_at(pages.data(), number);
  if (const int code = write_at(offset, pages); code != 0) return write_error(code, true);
  return {};
}

Result<void> PageTransaction::commit(const PageMeta& meta) {
  PEERQ_ASSERT(meta.transaction == base_.transaction + 1);
  if (::fdatasync(environment_->descriptor()) != 0) return write_error(errno, true);
  // The pages at these numbers are no longer the ones that were checked.
  environment_->guard().forget_checks();
  const std::string header = write_meta_header(meta, base_page_);
  if (const int code = write_at(meta.transaction % 2 * meta.page_size, as_bytes(header)); code != 0)
    return write_error(code, false);
  if (::fdatasync(environment_->descriptor()) != 0) return write_error(errno, false);  // durable: the commit
  environment_->commit_counter().set(meta.transaction);
  lock_ = LmdbTransaction();
  return environment_->check_not_removed();
}

}  // namespace peerq::storage
