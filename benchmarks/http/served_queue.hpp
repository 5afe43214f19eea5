#pragma once
// The server of the http suite, in a process of its own so that its memory can be measured.

#include <string>
#include <string_view>

#include "benchmarks/peers/server_process.hpp"
#include "peerq/client.hpp"

namespace peerq::bench {

/// Serves one durable queue over `tcp://` without a login, and over `http://` to a user with an access key.
class ServedQueue {
 public:
  explicit ServedQueue(const Settings& settings);

  /// The queue, through the native client.
  const Queue& queue() const noexcept { return queue_; }
  const std::string& http_address() const noexcept { return facts_.http_address; }
  std::string queue_url() const;
  const AccessKey& key() const noexcept { return facts_.key; }
  /// A size from the status file of the server's process, such as "VmRSS", in MiB.
  double memory_mib(std::string_view field) const;

 private:
  /// What the server writes to a file once it listens.
  struct Facts {
    std::string process = {};
    std::string tcp_address = {};
    std::string http_address = {};
    AccessKey key = {};
  };
  static Facts start(peers::Servers& servers);

  peers::Servers servers_;
  Facts facts_;
  Client client_;
  Queue queue_;
};

/// The server's process: `peerq_bench http-server`. It uses the current directory and runs until it is
/// killed.
int run_http_server();

}  // namespace peerq::bench
