#include "peerq/base/secret_file.hpp"

#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "peerq/base/input.hpp"

namespace peerq::detail::input {

bool is_mounted_secret(const std::string& path) noexcept {
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0 || (status.st_mode & (S_IWGRP | S_IWOTH)) != 0) return false;
  if (status.st_uid != ::geteuid()) return status.st_uid == 0;
  struct statvfs volume{};
  return (status.st_mode & S_IWUSR) == 0 ||
         (::statvfs(path.c_str(), &volume) == 0 && (volume.f_flag & ST_RDONLY) != 0);
}

std::string secret_file_warning(const std::string& path) {
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0 || is_private_mode(status.st_mode, status.st_uid == ::geteuid()) ||
      !is_mounted_secret(path))
    return {};
  return fmt::format("{} has mode {:04o}, so other users can read it; give it mode 0400 or 0440 if you can",
                     path, status.st_mode & 07777);
}

}  // namespace peerq::detail::input
