#pragma once
// The certificates and keys in a cluster's credentials file.

#include <openssl/ssl.h>

#include <string>

#include "peerq/base/result.hpp"

namespace peerq::tcp {

/// Makes the context present the file's certificate and trust its authority. The file is read once, so all
/// parts are of one version. The certificate may have expired; `os::TlsContext` renews it.
/// The caller holds an `OpenSslUse`.
/// **Errors** as `read_credentials_file`; invalid_argument also if the certificate is not valid yet, or if
/// its authority has expired.
Result<void> use_credentials_file(SSL_CTX* context, const std::string& path);

}  // namespace peerq::tcp
