#pragma once
// The Unix domain socket of a listener.

#include <sys/types.h>

#include <string>

#include "os/descriptor.hpp"
#include "peerq/base/result.hpp"

namespace peerq::shm {

/// Returns the path in `shm:///path`. **Errors** invalid_argument.
Result<std::string> path_of(const std::string& address);

/// A listening socket and its file, which the destructor removes.
class SocketFile {
 public:
  /// Creates the socket, replacing a stale one. `allows_other_users` leaves access control to the directory's
  /// permissions; the caller must then check each client's identity.
  /// **Errors** in_use: the path has a listener or is not a socket; invalid_argument: the directory is
  /// missing or inaccessible; limit_exceeded.
  static Result<SocketFile> make(const std::string& path, bool allows_other_users);

  SocketFile(SocketFile&&) = default;
  SocketFile& operator=(SocketFile&&) = delete;
  ~SocketFile() { remove(); }

  const os::Descriptor& socket() const noexcept { return socket_; }
  /// Removes the file unless it has been replaced. New clients can then no longer connect.
  void remove() noexcept;
  void close() noexcept { socket_ = {}; }

 private:
  SocketFile() = default;

  os::Descriptor socket_;
  std::string path_;
  dev_t device_ = 0;
  ino_t inode_ = 0;
};

enum class ConnectResult { connected, busy, no_listener, denied, failed };

/// Connects without blocking. Returns `busy` if the listener's backlog is full.
ConnectResult connect_to(const os::Descriptor& socket, const std::string& path);

os::Descriptor make_socket();

}  // namespace peerq::shm
