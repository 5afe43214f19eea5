#include "peerq/base/credentials_file.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <initializer_list>

#include "adapters/security/login_key.hpp"
#include "os/descriptor.hpp"
#include "os/descriptors.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/base/encoding.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::detail {

namespace {

constexpr std::string_view credentials_heading = "peerq cluster credentials 1";
constexpr std::string_view credentials_notice =
    "\nKeep this file private: it gives every right in the cluster. Clients get the public file.\n";

/// Describes `errno`.
Error credentials_io_error(const std::string& path, std::string_view what) {
  const int code = errno;
  Error error = credentials_error(path, fmt::format("{}: {}", what, os::error_text(code)));
  if (os::is_resource_error(code)) error.code = errc::limit_exceeded;
  return error;
}

/// Any later error quotes the path, so it must not be the secret itself, as a secret store provides it.
Result<void> check_credentials_path(const std::string& path) {
  constexpr std::string_view heading_in_base64 = "cGVlcnEgY2x1c3RlciBjcmVkZW50aWFscyAx";
  if (path.empty() || path.contains('\0'))
    return Error(errc::invalid_argument, "the path of the credentials file is empty or has a NUL character");
  if (path.contains("-----BEGIN ") || path.contains(heading_in_base64))
    return Error(errc::invalid_argument, "give the path of the credentials file, not its contents");
  return {};
}

Result<os::Descriptor> open_credentials(const std::string& path) {
  if (const auto checked = check_credentials_path(path); !checked) return checked.error();
  os::Descriptor file(os::open_file(path, O_RDONLY | O_NONBLOCK));
  if (file) return file;
  if (errno != ENOENT) return credentials_io_error(path, "cannot be read");
  return credentials_error(path,
                           "does not exist; copy it from a peer or, for a new cluster, create it with "
                           "`peerq cluster credentials FILE HOST...`");
}

/// Returns the first `size` bytes without what editors and secret stores add: indentation, trailing blanks,
/// empty lines and carriage returns.
Result<port::Secret> read_credentials_text(const std::string& path, int file, std::size_t size) {
  std::string text(size, '\0');
  const ssize_t count = ::pread(file, text.data(), size, 0);
  if (count < 0) return credentials_io_error(path, "cannot be read");
  std::size_t kept = 0;
  for (const char c : std::string_view(text.data(), static_cast<std::size_t>(count))) {
    const bool is_line_end = c == '\n' || c == '\r';
    const bool is_blank = c == ' ' || c == '\t';
    while (is_line_end && kept != 0 && (text[kept - 1] == ' ' || text[kept - 1] == '\t')) --kept;
    const bool begins_line = kept == 0 || text[kept - 1] == '\n';
    if (begins_line && (is_line_end || is_blank)) continue;
    text[kept++] = is_line_end ? '\n' : c;
  }
  port::Secret lines(std::string_view(text.data(), kept));
  port::wipe(text);
  return lines;
}

/// A byte-order mark or a comment may come first.
bool has_credentials_heading(std::string_view text) {
  return text.substr(0, text.find("-----BEGIN ")).contains(credentials_heading);
}

/// Returns the next PEM block with this label, and removes everything up to its end. Empty if there is none.
std::string_view take_pem_block(std::string_view& text, std::string_view label) {
  const std::string last_line = fmt::format("-----END {}-----\n", label);
  const std::size_t begin = text.find(fmt::format("-----BEGIN {}-----\n", label));
  const std::size_t last = text.find(last_line, begin);
  if (last == std::string_view::npos) return {};
  const std::string_view block = text.substr(begin, last + last_line.size() - begin);
  text.remove_prefix(begin + block.size());
  return block;
}

Error other_kind_of_file(const std::string& path, std::string_view text) {
  const auto has = [text](std::string_view part) { return text.contains(part); };
  if (text.empty()) return credentials_error(path, "is empty; copy it again");
  if (const std::string problem = text_file_problem(text); !problem.empty())
    return credentials_error(path, "cannot be read: " + problem);
  if (has("BEGIN CERTIFICATE") && !has("PRIVATE KEY")) {
    return credentials_error(path,
                             "has only a certificate, like the public file for clients, which gives no "
                             "right; use the private file from `peerq cluster credentials`");
  }
  return credentials_error(path, "is another kind of file; use one from `peerq cluster credentials`");
}

/// The kind of the file is checked before its mode, because changing the mode of a wrong file would not help.
Result<CredentialsFile> read_open_credentials(const std::string& path, int file, uid_t user) {
  const auto secret = read_credentials_text(path, file, limits::credentials_file_size_max);
  if (!secret) return secret.error();
  std::string_view text = secret->reveal();
  if (!has_credentials_heading(text)) return other_kind_of_file(path, text);
  if (Error error = security::check_key_file_access(path, file, user); error != errc::ok) return error;
  CredentialsFile parts;
  parts.certificate = take_pem_block(text, "CERTIFICATE");
  parts.authority = take_pem_block(text, "CERTIFICATE");
  parts.certificate_key = take_pem_block(text, "PRIVATE KEY");
  parts.authority_key = take_pem_block(text, "PRIVATE KEY");
  parts.cluster_key = text;
  if (parts.authority.empty() || parts.authority_key.empty() || security::parse_key_text(text) == nullptr)
    return credentials_error(path, "is incomplete or has been edited; copy it again");
  return parts;
}

/// Sets `errno` if it fails.
bool write_texts_durably(int file, std::initializer_list<std::string_view> texts) {
  for (std::string_view text : texts) {
    while (!text.empty()) {
      const ssize_t count = ::write(file, text.data(), text.size());
      if (count < 0 && errno != EINTR) return false;
      if (count > 0) text.remove_prefix(static_cast<std::size_t>(count));
    }
  }
  return ::fsync(file) == 0;
}

/// In this order, OpenSSL finds the chain and its key when it reads the file as plain PEM, as for https://.
bool write_credentials(int file, const CredentialsFile& parts) {
  PEERQ_ASSERT(!parts.certificate.empty() && !parts.cluster_key.empty());
  return write_texts_durably(file,
                             {credentials_heading, credentials_notice, parts.certificate, parts.authority,
                              parts.certificate_key, parts.authority_key, parts.cluster_key});
}

/// A directory that may be written but not read cannot be synced, and some file systems sync none.
bool sync_credentials_directory(const std::string& path) {
  const std::string directory = path.substr(0, path.rfind('/') + 1) + ".";
  const os::Descriptor opened(os::open_file(directory, O_RDONLY | O_DIRECTORY));
  if (!opened) return errno == EACCES;
  return ::fsync(opened.number()) == 0 || errno == EINVAL;
}

/// Not `os::open_file`, which would give root's secrets to the directory's owner.
os::Descriptor create_exclusively(const std::string& path, mode_t mode) {
  os::reserve_standard_descriptors();
  return os::Descriptor(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
}

Result<std::string> create_public_file(std::string_view private_path, const std::string& authority) {
  if (private_path.ends_with(".pem")) private_path.remove_suffix(4);
  std::string path = fmt::format("{}.public.pem", private_path);
  const os::Descriptor file = create_exclusively(path, 0644);
  if (file && write_texts_durably(file.number(), {authority}) && sync_credentials_directory(path))
    return path;
  const int code = errno;
  if (file) ::unlink(path.c_str());
  return Error(errc::invalid_argument,
               fmt::format("the public file {} cannot be created: {}", path, os::error_text(code)));
}

/// Another renewal may replace the file while this one waits for the lock. `status` describes the result.
Result<os::Descriptor> lock_credentials(const std::string& path, struct stat& status) {
  for (;;) {
    auto file = open_credentials(path);
    if (!file) return file;
    // Without locks in the file system, a renewal is still atomic.
    if (::flock(file->number(), LOCK_EX) != 0 && errno == EINTR) continue;
    struct stat named{};
    if (::fstat(file->number(), &status) != 0 || ::stat(path.c_str(), &named) != 0)
      return credentials_io_error(path, "cannot be read");
    if (named.st_ino == status.st_ino) return file;
  }
}

/// Root renews a file on behalf of the service that reads it, as its owner or through its group.
uid_t user_of_renewed_file(const struct stat& status) {
  constexpr auto member_of_group = static_cast<uid_t>(-1);
  if (::geteuid() != 0) return ::geteuid();
  return status.st_uid == 0 && status.st_gid != 0 ? member_of_group : status.st_uid;
}

/// Copies the owner, the mode and the access control list. Sets `errno` if it fails.
bool copy_file_access(int from, const struct stat& status, int to) {
  constexpr const char* list_name = "system.posix_acl_access";
  std::array<char, 4'096> list{};
  const ssize_t size = ::fgetxattr(from, list_name, list.data(), list.size());
  ::fremovexattr(to, list_name);  // inherited from the directory
  if (size > 0 && ::fsetxattr(to, list_name, list.data(), static_cast<std::size_t>(size), 0) != 0)
    return false;
  if (::fchown(to, status.st_uid, status.st_gid) != 0) {
    // After `chown USER`, the file is still in root's group, which matters only if the group has access.
    if (status.st_uid != ::geteuid() || (status.st_mode & S_IRWXG) != 0) return false;
  }
  return ::fchmod(to, status.st_mode & 0777) == 0;
}

}  // namespace

CredentialsFile::~CredentialsFile() {
  port::wipe(certificate_key);
  port::wipe(authority_key);
  port::wipe(cluster_key);
}

Error credentials_error(const std::string& path, std::string_view problem) {
  return {errc::invalid_argument, fmt::format("the credentials file {} {}", path, problem)};
}

bool is_credentials_file(const std::string& path) {
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0 || !S_ISREG(status.st_mode)) return false;
  const auto file = open_credentials(path);
  if (!file) return false;
  const auto text = read_credentials_text(path, file->number(), 4'096);
  return text && has_credentials_heading(text->reveal());
}

Result<CredentialsFile> read_credentials_file(const std::string& path) {
  const auto file = open_credentials(path);
  if (!file) return file.error();
  return read_open_credentials(path, file->number(), ::geteuid());
}

Result<std::string> create_credentials_files(const std::string& path, CredentialsFile parts) {
  if (const auto checked = check_credentials_path(path); !checked) return checked.error();
  parts.cluster_key = security::new_key_text().reveal();
  const os::Descriptor file = create_exclusively(path, 0600);
  if (!file && errno != EEXIST) return credentials_io_error(path, "cannot be created");
  if (!file) {
    std::string problem = "exists already, and is never overwritten";
    if (is_credentials_file(path))
      problem += "; `peerq cluster credentials --renew` renews its certificate or adds hosts";
    return credentials_error(path, problem);
  }
  if (!write_credentials(file.number(), parts)) {
    Error error = credentials_io_error(path, "cannot be written");
    ::unlink(path.c_str());
    return error;
  }
  auto public_file = create_public_file(path, parts.authority);  // durable: it syncs the directory of both
  if (!public_file) ::unlink(path.c_str());
  return public_file;
}

Result<void> replace_credentials_certificate(
    const std::string& path, const std::function<Result<std::string>(const CredentialsFile&)>& issue) {
  struct stat status{};
  const auto old_file = lock_credentials(path, status);
  if (!old_file) return old_file.error();
  auto parts = read_open_credentials(path, old_file->number(), user_of_renewed_file(status));
  if (!parts) return parts.error();
  auto certificate = issue(*parts);
  if (!certificate) return certificate.error();
  parts->certificate = std::move(*certificate);

  std::error_code failed;
  const std::string target = std::filesystem::canonical(path, failed).string();
  if (failed) return credentials_error(path, "cannot be replaced: " + failed.message());
  std::string temporary = target + ".XXXXXX";
  os::reserve_standard_descriptors();
  const os::Descriptor new_file(::mkostemp(temporary.data(), O_CLOEXEC));
  if (!new_file || !copy_file_access(old_file->number(), status, new_file.number()) ||
      !write_credentials(new_file.number(), *parts) || ::rename(temporary.c_str(), target.c_str()) != 0) {
    Error error = credentials_io_error(path, "cannot be replaced, and is unchanged");
    if (new_file) ::unlink(temporary.c_str());
    return error;
  }
  // durable: the new file's name.
  if (!sync_credentials_directory(target)) return credentials_io_error(path, "is renewed, but not synced");
  return {};
}

}  // namespace peerq::detail
