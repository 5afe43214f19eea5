#include "storage/backup/restored_directory.hpp"

#include <utility>

#include "storage/backup/copy_file.hpp"
#include "storage/data_directory.hpp"

namespace peerq::storage {

Result<std::unique_ptr<RestoredDirectory>> RestoredDirectory::copy(const std::string& from,
                                                                   const std::string& to,
                                                                   port::CopyOptions options,
                                                                   port::FileSystem& file_system) {
  const auto facts = BackupFacts::read(from);
  if (!facts) return facts.error();
  if (auto usable = DataDirectory(to).inspect(file_system); !usable) return std::move(usable).error();
  auto target = CopyTarget::make(to);
  if (!target) return std::move(target).error();
  std::unique_ptr<RestoredDirectory> restored(new RestoredDirectory(std::move(*target), file_system));
  if (auto filled = restored->fill(from, *facts, std::move(options)); !filled)
    return std::move(filled).error();
  return restored;
}

Result<void> RestoredDirectory::fill(const std::string& from, const BackupFacts& facts,
                                     port::CopyOptions options) {
  const std::string& to = target_.path();
  format_ = facts.format;
  const std::uint64_t bytes = facts.log.bytes + facts.state.bytes;
  const auto look = [&](std::uint64_t done, std::uint64_t) {
    return options.look ? options.look(done, 2 * bytes) : Result<void>();
  };
  Pace pace(options.bytes_per_second, look, bytes);
  if (auto copied = copy_back(from + "/log/data.mdb", to + "/log/data.mdb", facts.log, pace); !copied)
    return copied;
  if (auto copied = copy_back(from + "/state/data.mdb", to + "/state/data.mdb", facts.state, pace); !copied)
    return copied;
  auto store = open_closed_store(
      {.directory = to,
       .name = from,
       .look = [&](std::uint64_t done, std::uint64_t) { return look(bytes + done, bytes); }},
      space_);
  if (!store) return std::move(store).error();
  store_ = std::move(*store);
  return {};
}

Result<void> RestoredDirectory::finish(const port::Identity& identity,
                                       const std::vector<port::LogWrite>& writes) {
  DirectoryIdentity now = *store_.found.identity;
  now.identity = identity;
  if (auto written = store_.log->create(now, writes); !written) return written;
  store_.log.reset();
  if (auto completed = DataDirectory(target_.path()).complete(format_); !completed) return completed;
  return target_.finish_restore();
}

}  // namespace peerq::storage
