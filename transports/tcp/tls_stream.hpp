#pragma once
// The TLS implementation of `Stream`.

#include <openssl/ssl.h>

#include <memory>

#include "os/net/tls_exit.hpp"
#include "stream.hpp"

namespace peerq::tcp {

using SslPointer = std::unique_ptr<SSL, os::OpenSslDeleter<SSL_free>>;

/// The role and the verification settings of `ssl` must be set. **Errors** throws std::bad_alloc.
std::unique_ptr<Stream> make_tls_stream(int socket, SslPointer ssl);

/// The identity of a TLS peer that presents this certificate, which is null if it has none.
port::PeerIdentity identity_of(const X509* certificate);

/// Converts and clears OpenSSL's error queue. `result` is the value of SSL_get_error.
Error tls_error(const SSL* ssl, int result);

/// Returns the text of the last entry in OpenSSL's error queue, and clears the queue.
std::string last_tls_text();

}  // namespace peerq::tcp
