// The composition root of a client.

#include "peerq/client.hpp"

#include <algorithm>
#include <functional>
#include <new>
#include <utility>

#include "adapters/calendar/system_calendar.hpp"
#include "adapters/runtime/system_clock.hpp"
#include "adapters/security/body_digest.hpp"
#include "adapters/security/receipt_sealer.hpp"
#include "adapters/security/system_entropy.hpp"
#include "adapters/wire/codec.hpp"
#include "adapters/wire/protocol.hpp"
#include "api/arguments.hpp"
#include "api/deadline.hpp"
#include "api/monitoring/default_log.hpp"
#include "api/node_state.hpp"
#include "api/open/client_dependencies.hpp"
#include "api/open/directory_host.hpp"
#include "api/open/directory_server.hpp"
#include "api/open/host_succession.hpp"
#include "api/open/identification.hpp"
#include "api/open/make_executor.hpp"
#include "call/guard/adapters.hpp"
#include "os/cancellation.hpp"
#include "peerq/base/input.hpp"
#include "peerq/engine/wording.hpp"
#include "remote/client/client.hpp"
#include "remote/transport_for.hpp"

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
                                                   .max_waiting_bytes = parts.max_waiting_bytes,
                                                   .allows_plain_secrets = options.credentials.insecure,
                                                   .directory = parts.host,
                                                   .keep_alive = options.keep_alive});
  if (parts.guard != nullptr) parts.guard->on_discard(client, std::mem_fn(&remote::Client::shut));
  const auto server_link = [client] { return ServerLink{client->cluster_id(), client->connection_id()}; };
  auto state = std::make_shared<NodeState>(NodeStateDependencies{.core = node::make_guarded_service(client),
                                                                 .executor = std::move(parts.executor),
                                                                 .sealer = security::make_carried_receipts(),
                                                                 .entropy = parts.entropy,
                                                                 .keep_alive = options.executor,
                                                                 .real_time = parts.real_time,
                                                                 .identity = {},
                                                                 .server_link = server_link,
                                                                 .call_timeout = options.call_timeout,
                                                                 .host = parts.host});
  if (parts.host != nullptr) parts.host->set_client(client);
  if (parts.on_created) parts.on_created(client);
  const SteadyTime deadline = deadline_after(client->clock().steady(), options.connect_timeout);
  Result<void> connected;
  {
    const std::stop_callback on_stop(parts.stop, [&state] { state->core().abandon(); });
    if (!node::guarded(parts.guard.get(), [&] { connected = client->connect(deadline); }))
      connected = state->failure();
  }
  if (parts.stop.stop_requested()) connected = Error(errc::cancelled, "stopped while connecting");
  if (!connected) {
    state->abandon();
    return std::move(connected).error();
  }
  return Access::client(std::move(state));
}

namespace {

/// Even a client with a very short `call_timeout` waits this long for a host.
constexpr Milliseconds host_wait_min{1'000};

Error check_keep_alive(Milliseconds time) {
  if (time == Milliseconds(0) || (time >= limits::keep_alive_min && time <= limits::keep_alive_max))
    return {};
  return engine::out_of_range("`keep_alive`", time, limits::keep_alive_min, limits::keep_alive_max);
}

/// Returns the addresses in their standard form, and lets their transports load what they need.
Result<std::vector<std::string>> prepare_addresses(const std::vector<std::string>& addresses,
                                                   const ClientOptions& options) {
  const bool uses_tls = !options.tls.authority_file.empty() || !options.tls.certificate_file.empty();
  std::vector<std::string> standard = addresses;
  for (std::string& address : standard) {
    address = detail::input::standard_address(address, uses_tls);
    const auto transport = remote::transport_for(options.transports, address);
    if (transport == nullptr) continue;  // reported by `connect`
    if (auto ready = transport->prepare_to_dial(); !ready) return std::move(ready).error();
  }
  return standard;
}

/// `host` is null except for `Client::open`.
Result<Client> start_client(const std::vector<std::string>& addresses, const ClientOptions& options,
                            const std::stop_token& stop = {},
                            const std::shared_ptr<detail::DirectoryHost>& host = nullptr,
                            detail::ClientWatcher on_created = nullptr) {
  if (Error error = detail::check_timeout(options.call_timeout); error.code != errc::ok) return error;
  if (Error error = check_keep_alive(options.keep_alive); error != errc::ok) return error;
  auto identification = detail::make_identification(options.credentials);
  if (!identification) return std::move(identification).error();
  if (host != nullptr && host->yields()) *identification = detail::make_yielding_identification();
  const auto standard = prepare_addresses(addresses, options);
  if (!standard) return standard.error();
  if (host != nullptr) {
    if (auto started = host->start(); !started) return std::move(started).error();
  }
  auto guard = std::make_shared<node::ExceptionGuard>(
      "client", host != nullptr ? host->client_observer() : options.observer);
  auto executor = detail::make_executor(options.executor, options.observer, guard);
  if (!executor) return std::move(executor).error();
  return detail::assemble_client({.clock = runtime::make_system_clock(),
                                  .executor = std::move(*executor),
                                  .entropy = security::make_system_entropy(),
                                  .identification = std::move(*identification),
                                  .real_time = true,
                                  .guard = std::move(guard),
                                  .host = host,
                                  .max_waiting_bytes = host != nullptr ? host->options().max_waiting_bytes
                                                                       : limits::max_waiting_bytes_default,
                                  .on_created = std::move(on_created),
                                  .stop = stop},
                                 *standard, options);
}

/// The host runs as the directory's owner or as root.
std::shared_ptr<port::Transport> make_transport_to_host(const std::string& directory) {
  return make_shm_transport({.allowed_uids = {0, detail::owner_of(directory)}});
}

}  // namespace

Result<Client> detail::connect_client(const std::vector<std::string>& addresses, const ClientOptions& options,
                                      ClientWatcher on_created, const std::stop_token& stop) {
  return start_client(addresses, options, stop, nullptr, std::move(on_created));
}

Error detail::check_client_options(const std::vector<std::string>& addresses, const ClientOptions& options) {
  if (Error error = check_keep_alive(options.keep_alive); error != errc::ok) return error;
  if (const auto login = make_identification(options.credentials); !login) return login.error();
  const auto standard = prepare_addresses(addresses, options);
  if (!standard) return standard.error();
  for (const std::string& address : *standard) {
    const auto transport = remote::transport_for(options.transports, address);
    if (transport == nullptr) return {errc::invalid_argument, remote::no_transport_text(address)};
    // This loads the TLS files. Other errors, such as a shortage of descriptors, may be temporary.
    Error error = transport->own_identity(address).error();
    if (error == errc::invalid_argument || error == errc::config_insecure) return error;
  }
  return {};
}

void detail::wake_host(const std::string& directory, const std::stop_token& stop) {
  (void)start_client({socket_address(directory)},
                     {.connect_timeout = host_wait_min, .transports = {make_transport_to_host(directory)}},
                     stop);
}

Result<Client> Client::connect_over(const std::vector<std::string>& addresses, const ClientOptions& options) {
  const os::CancellationDisabled no_cancellation;
  ClientOptions logged = options;
  logged.observer = detail::observer_or_default(options.observer);
  return start_client(addresses, logged);
}

Result<Client> Client::open(const NodeOptions& options) try {
  const os::CancellationDisabled no_cancellation;
  if (options.cluster) {
    return Error(errc::not_supported,
                 "Client::open cannot start a peer of a cluster; use Node::open, with "
                 "NodeOptions::shared if other processes need the directory");
  }
  const auto checked = detail::checked_options(options);
  if (!checked) return checked.error();
  if (options.stop.stop_requested()) return detail::stopped_open(options);
  const auto host = std::make_shared<detail::DirectoryHost>(*checked);
  auto client = start_client({detail::socket_address(checked->data_dir)},
                             {.connect_timeout = std::max(options.call_timeout, host_wait_min),
                              .observer = checked->observer,
                              .executor = options.executor,
                              .call_timeout = options.call_timeout,
                              .transports = {make_transport_to_host(checked->data_dir)}},
                             options.stop, host);
  if (client && !host->yields())
    detail::await_handover(checked->data_dir, options.call_timeout, options.stop);
  if (options.stop.stop_requested()) return detail::stopped_open(options);
  host->note_opened();
  return client;
} catch (const std::bad_alloc&) {
  return Error(errc::limit_exceeded, "out of memory");  // short enough to need no allocation
}

}  // namespace peerq
