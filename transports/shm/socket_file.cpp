#include "socket_file.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <cerrno>
#include <chrono>
#include <cstring>
#include <string_view>
#include <thread>

#include "os/descriptors.hpp"
#include "peerq/base/assert.hpp"
#include "system_error.hpp"

namespace peerq::shm {

namespace {

constexpr std::string_view scheme = "shm://";
/// The system may lower this to its own limit.
constexpr int backlog = 4'096;
/// The limit for the last part of a path that does not fit into a socket address.
constexpr std::size_t file_name_max = 64;

bool fits_address(const std::string& path) noexcept { return path.size() < sizeof(sockaddr_un::sun_path); }

/// Calls `bind` or `connect` with a path that `path_of` has accepted. A long path is reached through a
/// descriptor of its directory.
int call_with_path(decltype(&::connect) call, const os::Descriptor& socket, const std::string& path) {
  sockaddr_un name{};
  name.sun_family = AF_UNIX;
  os::Descriptor folder;
  std::string short_path = path;
  if (!fits_address(path)) {
    const std::size_t slash = path.rfind('/');
    folder = os::Descriptor(os::open_file(path.substr(0, slash), O_PATH | O_DIRECTORY));
    if (!folder) return -1;
    short_path = "/proc/thread-self/fd/" + std::to_string(folder.number()) + path.substr(slash);
  }
  PEERQ_ASSERT(fits_address(short_path));
  std::memcpy(name.sun_path, short_path.data(), short_path.size());
  return call(socket.number(), reinterpret_cast<const sockaddr*>(&name), sizeof name);
}

/// Locks the directory of `path`, so that only one process at a time replaces a stale socket.
os::Descriptor lock_folder(const std::string& path) {
  const std::string folder = path.substr(0, path.rfind('/') + 1);
  os::Descriptor lock =
      os::Descriptor::closed_on_fork([&] { return os::open_file(folder, O_RDONLY | O_DIRECTORY); });
  for (int attempt = 0; lock && ::flock(lock.number(), LOCK_EX | LOCK_NB) != 0; ++attempt) {
    // peerq holds the lock only briefly, but another program might never release it.
    if (errno != EWOULDBLOCK || attempt == 1'000) return {};
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return lock;
}

/// Removes a stale socket, which it detects by connecting `probe`. Returns why the path cannot be used, or an
/// empty string if it is free.
std::string remove_stale_socket(const std::string& path, const os::Descriptor& probe) {
  struct stat status{};
  if (::lstat(path.c_str(), &status) != 0) return errno == ENOENT ? "" : os::error_text(errno);
  if (!S_ISSOCK(status.st_mode)) return "the path exists and is not a socket; choose another path";
  const ConnectResult connected = connect_to(probe, path);
  if (connected == ConnectResult::connected || connected == ConnectResult::busy)
    return "another server is listening there; stop it or choose another path";
  if (connected == ConnectResult::no_listener && ::unlink(path.c_str()) == 0) return {};
  const int cause = errno;
  return "cannot replace the existing socket: " + os::error_text(cause);
}

/// Does not follow a symbolic link, with which the directory's owner could replace root's socket. The check
/// and the change can race only if /proc is unavailable.
bool set_socket_mode(const std::string& path, mode_t mode) {
  const os::Descriptor file(os::open_file(path, O_PATH | O_NOFOLLOW));
  struct stat status{};
  if (!file || ::fstat(file.number(), &status) != 0) return false;
  if (!S_ISSOCK(status.st_mode)) {
    errno = ENOTSOCK;
    return false;
  }
  const std::string opened = "/proc/thread-self/fd/" + std::to_string(file.number());
  return ::chmod(opened.c_str(), mode) == 0 || ::chmod(path.c_str(), mode) == 0;
}

}  // namespace

Result<std::string> path_of(const std::string& address) {
  if (!address.starts_with(scheme) || address.size() <= scheme.size() + 1 || address[scheme.size()] != '/' ||
      address.ends_with('/') || address.contains('\0')) {
    return Error(errc::invalid_argument,
                 "the address must be shm:// followed by an absolute path, not \"" + address + "\"");
  }
  std::string path = address.substr(scheme.size());
  if (!fits_address(path) && path.size() - path.rfind('/') - 1 > file_name_max) {
    return Error(errc::invalid_argument,
                 "a socket path of more than 107 bytes must end in a name of at most " +
                     std::to_string(file_name_max) + " bytes: " + path);
  }
  return path;
}

os::Descriptor make_socket() {
  os::reserve_standard_descriptors();
  return os::Descriptor::closed_on_fork(
      [] { return ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0); });
}

ConnectResult connect_to(const os::Descriptor& socket, const std::string& path) {
  if (call_with_path(::connect, socket, path) == 0) return ConnectResult::connected;
  switch (errno) {
    case EAGAIN: return ConnectResult::busy;
    case EACCES:
    case EPERM: return ConnectResult::denied;
    case ECONNREFUSED:
    case ENOENT: return ConnectResult::no_listener;
    default: return ConnectResult::failed;  // a socket of another kind, or no descriptor left here
  }
}

Result<SocketFile> SocketFile::make(const std::string& path, bool allows_other_users) {
  const std::string failure = "cannot listen on shm://" + path;
  const os::Descriptor lock = lock_folder(path);
  if (!lock) return system_error(errc::invalid_argument, failure + ": cannot open and lock its directory");
  const os::Descriptor probe = make_socket();
  if (!probe) return system_error(errc::limit_exceeded, "cannot create a socket");
  if (const std::string obstacle = remove_stale_socket(path, probe); !obstacle.empty())
    return Error(errc::in_use, failure + ": " + obstacle);
  SocketFile file;
  file.socket_ = make_socket();
  if (!file.socket_) return system_error(errc::limit_exceeded, "cannot create a socket");
  if (call_with_path(::bind, file.socket_, path) != 0) return system_error(errc::invalid_argument, failure);
  struct stat status{};
  if (::lstat(path.c_str(), &status) == 0) {
    file.path_ = path;
    file.device_ = status.st_dev;
    file.inode_ = status.st_ino;
  }
  // No client can connect before `listen`, so these permissions apply to every client.
  if (!set_socket_mode(path, allows_other_users ? 0666 : 0600) ||
      ::listen(file.socket_.number(), backlog) != 0) {
    return system_error(errc::invalid_argument, failure);
  }
  return file;
}

void SocketFile::remove() noexcept {
  const std::string path = std::exchange(path_, {});
  struct stat status{};
  if (path.empty() || ::lstat(path.c_str(), &status) != 0) return;
  if (status.st_dev == device_ && status.st_ino == inode_) ::unlink(path.c_str());
}

}  // namespace peerq::shm
