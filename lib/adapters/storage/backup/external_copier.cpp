#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <chrono>
#include <thread>

#include <algorithm>
#include "adapters/storage/backup/directory_copier.hpp"
#include "adapters/storage/data_directory.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/map_plan.hpp"
#include "adapters/storage/state/state_tables.hpp"
#include "os/descriptors.hpp"

namespace peerq::storage {

namespace {

/// A starting node takes the directory lock shortly before it takes LMDB's locks.
constexpr auto start_time_max = std::chrono::seconds(5);
constexpr auto start_poll = std::chrono::milliseconds(10);
constexpr std::uint64_t joined_map_size = std::uint64_t{1} << 40;

/// Whether some process holds LMDB's lock on the environment. Joining before that would reinitialize the lock
/// file while the node is starting to use it.
bool is_locked(const std::string& folder) {
  const Descriptor file(os::open_file(folder + "/lock.mdb", O_RDONLY));
  struct flock lock{};
  lock.l_type = F_WRLCK;
  lock.l_whence = SEEK_SET;
  lock.l_len = 1;
  return file.number() >= 0 && fcntl(file.number(), F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

Result<void> await_node(const DataDirectory& directory) {
  const auto until = std::chrono::steady_clock::now() + start_time_max;
  for (;;) {
    // LMDB cannot open the same environment twice in one process.
    if (DirectoryLock::held_here(directory.path()) != nullptr) {
      return Error(errc::data_dir_locked,
                   directory.path() + ": a node of this process has it open; use Node::backup");
    }
    if (is_locked(directory.log_folder()) && is_locked(directory.state_folder())) return {};
    if (std::chrono::steady_clock::now() >= until) {
      return Error(errc::data_dir_locked,
                   directory.path() +
                       ": is locked by a process that is not running a node on it; try again, or "
                       "restart the node if its lock.mdb was removed");
    }
    std::this_thread::sleep_for(start_poll);
  }
}

/// Checks the files of a closed directory, because LMDB trusts their pages. A running node has checked its
/// own.
Result<void> check_closed(const DataDirectory& directory) {
  for (const std::string& folder : {directory.log_folder(), directory.state_folder()}) {
    auto guard = PageGuard::open(folder + "/data.mdb");
    if (!guard) return std::move(guard).error();
    if (*guard == nullptr) return Error(errc::corrupt, folder + "/data.mdb: is missing");
    if (auto good = (*guard)->check_start(false); !good) return good;
  }
  return {};
}

}  // namespace

Result<ExternalCopier> make_external_copier(const std::string& path) {
  const DataDirectory directory(path);
  const auto found = directory.format_of_data();
  if (!found) return found.error();
  const std::uint32_t format = *found;
  if (format == 0) return wrong_directory_error(path, "not a data directory: it has no valid FORMAT file");
  if (format < oldest_directory_format || format > newest_directory_format) {
    return Error(errc::data_dir_unsupported,
                 fmt::format("{}: the data has format {}, but this peerq backs up formats {} to {}", path,
                             format, oldest_directory_format, newest_directory_format));
  }
  auto lock = DirectoryLock::take(path);
  if (!lock) {
    if (!(lock.error() == errc::data_dir_locked)) return std::move(lock).error();
    if (auto runs = await_node(directory); !runs) return std::move(runs).error();
  } else if (auto good = check_closed(directory); !good) {
    return std::move(good).error();
  }
  std::shared_ptr<void> keep_alive = lock ? *lock : nullptr;
  // The maps leave space for the files to grow while a node runs on them.
  const std::uint64_t map_size = lock ? 0 : address_share(2 * joined_map_size).bytes / 2;
  const auto join = [&](const std::string& folder) {
    return LmdbEnvironment::join({.folder = folder,
                                  .map_size = std::max<std::uint64_t>(map_size, 1),
                                  .tables_max = StateTables::tables_max,
                                  .keep_alive = keep_alive});
  };
  auto log = join(directory.log_folder());
  if (!log) return std::move(log).error();
  auto state = join(directory.state_folder());
  if (!state) return std::move(state).error();
  return ExternalCopier{make_directory_copier(std::move(*log), std::move(*state), nullptr), !lock};
}

}  // namespace peerq::storage
