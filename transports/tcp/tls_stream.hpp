#pragma once
// A stream under TLS.

#include <openssl/ssl.h>

#include <memory>

#include "stream.hpp"

namespace peerq::tcp {

struct FreeSsl {
  void operator()(SSL* ssl) const noexcept { SSL_free(ssl); }
};
using SslPointer = std::unique_ptr<SSL, FreeSsl>;

/// `ssl` knows its role and whom it expects. **Errors** std::bad_alloc.
std::unique_ptr<Stream> make_tls_stream(int socket, SslPointer ssl);

/// The identity of a TLS peer that presents this certificate, which is null if it has none.
port::PeerIdentity identity_by(const X509* certificate);

/// What OpenSSL found, from its queue of errors; `result` is that of SSL_get_error.
Error tls_error(const SSL* ssl, int result);

/// The last entry of OpenSSL's queue of errors, in words.
std::string last_tls_text();

}  // namespace peerq::tcp
