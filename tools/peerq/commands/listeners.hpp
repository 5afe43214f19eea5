#pragma once
// The listeners of peerq serve. Binding is separate from serving, so that a bad address stops the server
// before it changes a declared queue, and yet no client comes before those queues.

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "peerq/http.hpp"
#include "peerq/server.hpp"
#include "tools/peerq/commands/serve_options.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

class ClientGate;

/// Call the methods in the order of their declaration. They throw a `Failure`.
class Listeners {
 public:
  /// The arguments must outlive it.
  Listeners(const Serve& wanted, const Common& common);

  /// Optional. Binds the HTTP addresses, which answer only health probes until `serve`.
  void bind_http();
  /// Sets what those probes report.
  void set_readiness(const Readiness& readiness);
  /// Binds the other addresses, except the one at which a peer listens itself. Clients wait until `serve`.
  void bind(const Node& node);
  /// Returns all addresses, with the ports that the system chose.
  std::vector<std::string> serve(const Node& node);

 private:
  const Serve& wanted_;
  const Common& common_;
  const std::shared_ptr<ClientGate> gate_;
  std::optional<Server> native_;
#ifndef PEERQ_WITHOUT_HTTP
  std::optional<HttpServer> http_;
#endif
};

/// The failures that a start with `wanted` would get from its listeners, each with its option. It binds each
/// address for a moment, and serves nobody there. `own` are the addresses that a restart would free.
std::vector<Failure> listener_failures(const Serve& wanted, const Common& common,
                                       const std::vector<std::string>& own);

/// Splits ADDRESS=LOCAL, or throws a `Failure`.
std::pair<std::string, std::string> split_local_option(const std::string& text);

/// The address of --local at which this peer listens too, or an empty string.
std::string own_local_address(const Serve& wanted);

}  // namespace peerq::tool
