#pragma once
// The resource limits of the process, and error texts that name them.

#include <sys/resource.h>

#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <system_error>

#include "peerq/base/errc.hpp"

namespace peerq::os {

/// The soft limit, or nothing if the resource is unlimited.
inline std::optional<std::uint64_t> resource_limit(decltype(RLIMIT_AS) resource) noexcept {
  rlimit limit{};
  if (::getrlimit(resource, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return std::nullopt;
  return limit.rlim_cur;
}

/// Whether an `errno` value means that the process or the system has run out of something other than disk.
inline bool is_resource_error(int code) noexcept {
  return code == EMFILE || code == ENFILE || code == ENOMEM || code == EFBIG || code == ENOLCK;
}

/// The limit with its value as `ulimit` shows it, such as "ulimit -n is 1024". Empty if there is none.
inline std::string limit_text(decltype(RLIMIT_AS) resource) {
  const auto limit = resource_limit(resource);
  if (!limit) return {};
  switch (resource) {
    case RLIMIT_NOFILE: return "ulimit -n is " + std::to_string(*limit);
    case RLIMIT_NPROC: return "ulimit -u is " + std::to_string(*limit);
    case RLIMIT_AS: return "ulimit -v is " + std::to_string(*limit / 1024) + " KiB";
    case RLIMIT_DATA: return "ulimit -d is " + std::to_string(*limit / 1024) + " KiB";
    case RLIMIT_FSIZE: return "ulimit -f is " + std::to_string(*limit / 1024) + " KiB";
    default: return {};
  }
}

/// Formats those of the limits that are set as " (ulimit -u is 64, ulimit -v is 1024 KiB)".
inline std::string limits_note(std::initializer_list<decltype(RLIMIT_AS)> resources) {
  std::string note;
  for (const auto resource : resources) {
    const std::string text = limit_text(resource);
    if (!text.empty()) note.append(note.empty() ? " (" : ", ").append(text);
  }
  return note.empty() ? note : note + ")";
}

/// The system's text for an `errno` value, followed by the limits that can cause it.
inline std::string error_text(int code) {
  std::string text = std::generic_category().message(code);
  switch (code) {
    case EMFILE: return text + limits_note({RLIMIT_NOFILE}) + "; raise the limit";
    case ENFILE: return text + " (sysctl fs.file-max)";
    case ENOMEM: return text + " or address space" + limits_note({RLIMIT_AS, RLIMIT_DATA});
    case EFBIG: return text + limits_note({RLIMIT_FSIZE});
    default: return text;
  }
}

/// The error for a thread or a descriptor that could not be created. `pthread_create` reports every shortage
/// as EAGAIN, including that of memory for the stack.
inline Error shortage(int code) {
  if (code != EAGAIN) return {errc::limit_exceeded, error_text(code)};
  return {errc::limit_exceeded,
          "cannot create more threads: no memory or address space is left for a stack, or a limit on "
          "processes, such as the cgroup's pids.max, is reached" +
              limits_note({RLIMIT_NPROC, RLIMIT_AS, RLIMIT_DATA})};
}

/// Returns the `Result` of `start`, or limit_exceeded if it throws for lack of threads or descriptors.
template <class Start>
auto catch_shortage(Start start) -> decltype(start()) {
  try {
    return start();
  } catch (const std::system_error& error) {
    return shortage(error.code().value());
  }
}

}  // namespace peerq::os
