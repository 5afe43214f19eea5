#pragma once
// The TLS settings of the https:// listeners.

#include "os/net/tls_context.hpp"

namespace peerq::http::server {

/// **Errors** of its `load`: invalid_argument; config_insecure: other users can read the key.
os::TlsContext::Profile https_profile() noexcept;

}  // namespace peerq::http::server
