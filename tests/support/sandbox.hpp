#pragma once
// Namespaces and mounts. None has a name outside this process, so the kernel removes them all when the
// process and its children end, however they end.

#include <cstdint>
#include <functional>
#include <string>

namespace peerq::sandbox {

/// Moves this process into new network and mount namespaces, by way of a user namespace if it lacks the
/// privilege. The process must have one thread. Throws std::runtime_error with the cause.
void enter_sandbox();

/// A new network namespace, held by a descriptor.
class NetworkNamespace {
 public:
  NetworkNamespace();
  NetworkNamespace(const NetworkNamespace&) = delete;
  NetworkNamespace& operator=(const NetworkNamespace&) = delete;
  ~NetworkNamespace();

  /// Runs `work` with the calling thread in this namespace. Processes that it starts stay there.
  void enter(const std::function<void()>& work) const;
  /// A path by which child processes can open the namespace.
  std::string path() const;

 private:
  int descriptor_ = -1;
};

/// A small tmpfs, mounted on a new directory.
class SmallDisk {
 public:
  SmallDisk(std::string directory, std::uint64_t mebibytes);
  SmallDisk(const SmallDisk&) = delete;
  SmallDisk& operator=(const SmallDisk&) = delete;
  ~SmallDisk();

  /// Takes all free space with a file, until `make_room` removes it.
  void fill() const;
  void make_room() const;
  void resize(std::uint64_t mebibytes) const;

 private:
  const std::string directory_;
};

}  // namespace peerq::sandbox
