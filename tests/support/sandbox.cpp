#include "support/sandbox.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sched.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <system_error>
#include <utility>

namespace peerq::sandbox {

namespace {

int checked(int result, const std::string& what) {
  if (result < 0) throw std::system_error(errno, std::generic_category(), "cannot " + what);
  return result;
}

void write_setting(const std::string& path, const std::string& text) {
  std::ofstream file(path);
  file << text << std::flush;
  checked(file ? 0 : -1, "set up a user namespace (run as root instead): " + path);
}

int open_current_namespace() {
  return checked(::open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC), "open a network namespace");
}

/// Returns the calling thread to its present network namespace at the end of the scope.
class NamespaceRestorer {
 public:
  NamespaceRestorer() = default;
  NamespaceRestorer(const NamespaceRestorer&) = delete;
  NamespaceRestorer& operator=(const NamespaceRestorer&) = delete;
  ~NamespaceRestorer() {
    if (::setns(original_, CLONE_NEWNET) != 0) std::abort();
    ::close(original_);
  }

 private:
  const int original_ = open_current_namespace();
};

}  // namespace

void enter_sandbox() {
  constexpr int namespaces = CLONE_NEWNET | CLONE_NEWNS;
  if (::unshare(namespaces) != 0) {
    const std::string direct_error = std::strerror(errno);
    const uid_t user = ::geteuid();
    const gid_t group = ::getegid();
    if (::unshare(CLONE_NEWUSER | namespaces) != 0) {
      throw std::runtime_error(fmt::format(
          "cannot create network namespaces, neither directly ({}) nor in a user namespace ({}); run as root "
          "with CAP_SYS_ADMIN and CAP_NET_ADMIN, or allow unprivileged user namespaces, and check the "
          "sysctls user.max_*_namespaces",
          direct_error, std::strerror(errno)));
    }
    // ip, nft and tc keep their capabilities across exec only as user 0.
    write_setting("/proc/self/setgroups", "deny");
    write_setting("/proc/self/uid_map", fmt::format("0 {} 1", user));
    write_setting("/proc/self/gid_map", fmt::format("0 {} 1", group));
  }
  checked(::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr), "make the mounts private");
}

NetworkNamespace::NetworkNamespace() {
  const NamespaceRestorer restorer;
  checked(::unshare(CLONE_NEWNET), "create a network namespace (see user.max_net_namespaces)");
  descriptor_ = open_current_namespace();
}

NetworkNamespace::~NetworkNamespace() { ::close(descriptor_); }

void NetworkNamespace::enter(const std::function<void()>& work) const {
  const NamespaceRestorer restorer;
  checked(::setns(descriptor_, CLONE_NEWNET), "enter a network namespace");
  work();
}

std::string NetworkNamespace::path() const { return fmt::format("/proc/{}/fd/{}", ::getpid(), descriptor_); }

SmallDisk::SmallDisk(std::string directory, std::uint64_t mebibytes) : directory_(std::move(directory)) {
  std::filesystem::create_directory(directory_);
  const std::string options = fmt::format("size={}m,mode=0700", mebibytes);
  checked(::mount("tmpfs", directory_.c_str(), "tmpfs", 0, options.c_str()), "mount a tmpfs");
}

SmallDisk::~SmallDisk() { ::umount2(directory_.c_str(), MNT_DETACH); }

void SmallDisk::fill() const {
  std::ofstream filler(directory_ + "/filler", std::ios::app);
  const std::string block(std::size_t{1} << 20, 'f');
  while (filler) filler << block;
  if (std::filesystem::space(directory_).available >= block.size())
    throw std::runtime_error("cannot fill " + directory_);
}

void SmallDisk::resize(std::uint64_t mebibytes) const {
  const std::string options = fmt::format("size={}m", mebibytes);
  checked(::mount("tmpfs", directory_.c_str(), "tmpfs", MS_REMOUNT, options.c_str()), "resize a tmpfs");
}

void SmallDisk::make_room() const { std::filesystem::remove(directory_ + "/filler"); }

}  // namespace peerq::sandbox
