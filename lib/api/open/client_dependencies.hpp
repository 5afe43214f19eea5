#pragma once
// The dependencies of a client. The test kit supplies simulated ones.

#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "call/service.hpp"
#include "os/testkit_api.hpp"
#include "peerq/client.hpp"
#include "peerq/port/clock.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/executor.hpp"
#include "remote/login.hpp"

namespace peerq::remote {
class Client;
}  // namespace peerq::remote

namespace peerq::detail {

class DirectoryHost;

/// Gets a new client before it connects, so that another thread can abandon the attempt.
using ClientWatcher = std::function<void(const std::shared_ptr<remote::Client>&)>;

struct ClientDependencies {
  std::shared_ptr<port::Clock> clock;
  std::shared_ptr<port::Executor> executor;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<const remote::Identification> identification;
  /// See `NodeDependencies::real_time`.
  bool real_time = false;
  /// Null in a simulation.
  std::shared_ptr<node::ExceptionGuard> guard = nullptr;
  /// Only for `Client::open`.
  std::shared_ptr<DirectoryHost> host = nullptr;
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
  ClientWatcher on_created = nullptr;
  /// Ends the wait for the first connection.
  std::stop_token stop = {};
};

/// Creates the client and makes its first connection. **Errors** as `Client::connect`.
PEERQ_TESTKIT_API Result<Client> assemble_client(ClientDependencies parts,
                                                 const std::vector<std::string>& addresses,
                                                 const ClientOptions& options);

/// Like `Client::connect`, with the transports of `options`.
Result<Client> connect_client(const std::vector<std::string>& addresses, const ClientOptions& options,
                              ClientWatcher on_created, const std::stop_token& stop = {});
/// Returns the errors of `connect_client` that can be found without connecting.
Error check_client_options(const std::vector<std::string>& addresses, const ClientOptions& options);

/// Logs in at the socket of `directory`, and leaves again. That makes its host look for a claim on the lock.
void wake_host(const std::string& directory, const std::stop_token& stop);

inline Error stopped_open(const NodeOptions& options) {
  return {errc::cancelled, "stopped while opening " + options.data_dir};
}

}  // namespace peerq::detail
