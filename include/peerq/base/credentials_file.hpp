#pragma once
// Reads and writes a cluster's credentials file as text, which needs no TLS library. The node, the TLS
// transport and the command line tool share these functions; they are not part of the stable API.
// **Source** docs/contributing/protocol.md, the credentials file.
#include "peerq/base/header_begin.ipp"

#include <functional>
#include <string>
#include <string_view>

#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"

namespace peerq::detail {

/// The alternative name that marks the certificate of a credentials file.
inline constexpr std::string_view credentials_uri = "urn:peerq:credentials";
/// The name under which the holder of a credentials file logs in. It is not a valid name for a user.
inline constexpr std::string_view credentials_login = "(cluster credentials)";

/// The parts of a credentials file. The keys are wiped on destruction.
struct PEERQ_API CredentialsFile {
  CredentialsFile() = default;
  CredentialsFile(CredentialsFile&&) noexcept = default;
  CredentialsFile& operator=(CredentialsFile&&) = delete;
  ~CredentialsFile();

  // Each is one PEM block.
  std::string certificate;
  std::string authority;
  std::string certificate_key;
  std::string authority_key;
  /// The text of a key file.
  std::string cluster_key;
};

/// An `invalid_argument` that reads "the credentials file PATH PROBLEM".
PEERQ_API Error credentials_error(const std::string& path, std::string_view problem);

/// Whether the path is a regular file that begins like a credentials file. It never reads from a pipe.
PEERQ_API bool is_credentials_file(const std::string& path);

/// Checks that all parts are there, but not what they contain.
/// **Errors** invalid_argument; config_insecure: the file is not protected like a key file.
PEERQ_API Result<CredentialsFile> read_credentials_file(const std::string& path);

/// Adds a new cluster key to `parts`, and writes the private and the public file, or neither of them.
/// Returns the path of the public one. **Errors** invalid_argument. **Durable** on return.
PEERQ_API Result<std::string> create_credentials_files(const std::string& path, CredentialsFile parts);

/// Replaces the file by one with the certificate that `issue` returns. Concurrent calls take turns.
/// **Errors** as `read_credentials_file` and `issue`. **Durable** on return.
PEERQ_API Result<void> replace_credentials_certificate(
    const std::string& path, const std::function<Result<std::string>(const CredentialsFile&)>& issue);

/// Where a peer with a credentials file listens by default; see `ClusterOptions::credentials_file`.
PEERQ_API std::string default_listen_address(const std::string& address);

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
