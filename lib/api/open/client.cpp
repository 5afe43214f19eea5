// The composition root of a client.

#include "peerq/client.hpp"

#include <functional>
#include <utility>

#include "api/arguments.hpp"
#include "api/deadline.hpp"
#include "api/node_state.hpp"
#include "api/open/client_dependencies.hpp"
#include "api/open/identification.hpp"
#include "api/open/make_executor.hpp"
#include "calendar/system_calendar.hpp"
#include "call/guard/adapters.hpp"
#include "peerq/base/input.hpp"
#include "remote/client/client.hpp"
#include "remote/transport_for.hpp"
#include "runtime/system_clock.hpp"
#include "security/body_digest.hpp"
#include "security/receipt_sealer.hpp"
#include "security/system_entropy.hpp"
#include "wire/codec.hpp"
#include "wire/protocol.hpp"

namespace peerq {

Result<Client> detail::assemble_client(ClientDependencies parts, const std::vector<std::string>& addresses,
                                       const ClientOptions& options) {
  node::Environment environment{
      .clock = std::move(parts.clock),
      .executor = parts.executor,
      .codec = wire::make_codec(),
      .digest = security::make_body_digest(),
      .calendar = calendar::make_calendar(),
      .observer = options.observer != nullptr ? options.observer : std::make_shared<Observer>(),
      .guard = parts.guard};
  auto client = std::make_shared<remote::Client>(
      std::move(environment), remote::ClientConfig{.protocol = wire::make_protocol_codec(),
                                                   .entropy = parts.entropy,
                                                   .identification = std::move(parts.identification),
                                                   .transports = options.transports,
                                                   .addresses = addresses,
                                                   .allows_plain_secrets = options.credentials.insecure});
  if (parts.guard != nullptr) parts.guard->on_discard(client, std::mem_fn(&remote::Client::shut));
  auto state = std::make_shared<NodeState>(NodeStateDependencies{.core = node::make_guarded_service(client),
                                                                 .executor = std::move(parts.executor),
                                                                 .sealer = security::make_carried_receipts(),
                                                                 .entropy = parts.entropy,
                                                                 .keep_alive = options.executor,
                                                                 .real_time = parts.real_time,
                                                                 .identity = {},
                                                                 .call_timeout = options.call_timeout});
  const SteadyTime deadline = deadline_after(client->clock().steady(), options.connect_timeout);
  Result<void> connected;
  if (!node::guarded(parts.guard.get(), [&] { connected = client->connect(deadline); }))
    connected = state->failure();
  if (!connected) {
    state->abandon();
    return std::move(connected).error();
  }
  return Access::client(std::move(state));
}

Result<Client> Client::connect_over(const std::vector<std::string>& addresses, const ClientOptions& options) {
  if (Error error = detail::check_timeout(options.call_timeout); error.code != errc::ok) return error;
  auto identification = detail::make_identification(options.credentials);
  if (!identification) return std::move(identification).error();
  const bool uses_tls = !options.tls.authority_file.empty() || !options.tls.certificate_file.empty();
  std::vector<std::string> standard = addresses;
  for (std::string& address : standard) {
    address = detail::input::standard_address(address, uses_tls);
    const auto transport = remote::transport_for(options.transports, address);
    if (transport == nullptr) continue;  // reported by `connect`
    if (auto ready = transport->prepare_to_dial(); !ready) return std::move(ready).error();
  }
  auto guard = std::make_shared<node::ExceptionGuard>("client", options.observer);
  auto executor = detail::make_executor(options.executor, options.observer, guard);
  if (!executor) return std::move(executor).error();
  return detail::assemble_client({.clock = runtime::make_system_clock(),
                                  .executor = std::move(*executor),
                                  .entropy = security::make_system_entropy(),
                                  .identification = std::move(*identification),
                                  .real_time = true,
                                  .guard = std::move(guard)},
                                 standard, options);
}

}  // namespace peerq
