#pragma once
// The Unix socket at which a listener is found.

#include <sys/types.h>

#include <string>

#include "descriptor.hpp"
#include "peerq/base/result.hpp"

namespace peerq::shm {

/// The path in `shm:///path`. **Errors** invalid_argument.
Result<std::string> path_of(const std::string& address);

/// A listening socket and its file, which is removed at the end.
class SocketFile {
 public:
  /// Replaces the file of a process that is gone. `is_for_all` lets other users connect, as far as the folder
  /// does; the caller must check their identity.
  /// **Errors** in_use: somebody listens there, or another kind of file is there; invalid_argument: no such
  /// folder, no right; limit_exceeded.
  static Result<SocketFile> make(const std::string& path, bool is_for_all);

  SocketFile(SocketFile&&) = default;
  SocketFile& operator=(SocketFile&&) = delete;
  ~SocketFile() { remove(); }

  const Descriptor& socket() const noexcept { return socket_; }
  /// Removes the file, if it is still the one that was made here: the socket becomes unreachable.
  void remove() noexcept;
  void close() noexcept { socket_ = {}; }

 private:
  SocketFile() = default;

  Descriptor socket_;
  std::string path_;
  dev_t device_ = 0;
  ino_t inode_ = 0;
};

enum class Connected { yes, busy, no_one, no_right, failed };

/// Begins a connection, without blocking: `busy` when too many wait there.
Connected connect_to(const Descriptor& socket, const std::string& path);

Descriptor make_socket();

}  // namespace peerq::shm
