#pragma once
// Accepts the connections of one address, and deals them out to the I/O loops.

#include <memory>
#include <string>
#include <vector>

#include "http/server/addresses.hpp"
#include "http/server/io_loop.hpp"
#include "os/listeners.hpp"
#include "os/net/sockets.hpp"
#include "os/net/tls_context.hpp"

namespace peerq::http::server {

/// **Thread** that of the first loop, except for `bind`. It must exist until that loop has ended.
class Listener {
 public:
  /// `tls` is null for http://. Otherwise it must have been loaded.
  Listener(std::vector<std::shared_ptr<IoLoop>> loops, os::TlsContext* tls, bool checks_host);

  /// Returns the address with its real port. **Errors** in_use; invalid_argument; limit_exceeded.
  Result<std::string> bind(ListenAddress address);
  void accept();
  void close();

 private:
  void admit(os::ListeningSocket::Accepted accepted);
  /// Returns why a new connection of this client is refused, or an empty string.
  std::string surplus_cause(const AddressUsage& client) const;
  void pause();

  const std::vector<std::shared_ptr<IoLoop>> loops_;
  SharedState& shared_;
  os::TlsContext* const tls_;
  const bool checks_host_;
  os::ListeningSocket socket_;
  os::AcceptLog log_;
  std::size_t next_loop_ = 0;
};

}  // namespace peerq::http::server
