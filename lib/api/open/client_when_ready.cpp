// Connects a client as soon as one of its servers is up (S116).

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <condition_variable>
#include <mutex>

#include "adapters/runtime/system_clock.hpp"
#include "api/monitoring/default_log.hpp"
#include "api/open/client_dependencies.hpp"
#include "api/waiting.hpp"
#include "call/retries.hpp"
#include "os/cancellation.hpp"
#include "remote/client/connector.hpp"
#include "remote/client/keep_alive.hpp"

namespace peerq {

namespace {

/// A peer that was removed from its cluster rejects clients, which says nothing about the other peers.
bool is_refusal_for_all_servers(const Error& error) {
  return remote::is_refusal(error.code) && error != errc::peer_rejected;
}

/// A failed connection reports only the error of its last address. A server that is down could thus hide a
/// wrong password, and a removed peer the servers that are about to start. So this asks each of them.
Error decisive_connect_error(const std::vector<std::string>& addresses, const ClientOptions& options,
                             const std::stop_token& stop, Error last) {
  if (addresses.size() <= 1 || is_refusal_for_all_servers(last)) return last;
  Error all(last.code);
  for (const std::string& address : addresses) {
    if (stop.stop_requested()) return errc::cancelled;
    const auto client = detail::connect_client({address}, options, nullptr, stop);
    if (client) return {errc::unreachable, address + " answered only when it was tried again"};
    const Error& error = client.error();
    if (is_refusal_for_all_servers(error)) return error;
    if (node::is_outage(error)) all.code = error.code;
    if (!all.detail.empty()) all.detail += "; ";
    all.detail += error.detail;
  }
  return all;
}

void pause_before_connecting(std::chrono::nanoseconds pause, const std::stop_token& stop) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_for(lock, stop, pause, [] { return false; });
}

}  // namespace

Result<Client> Client::connect_when_ready_over(const std::vector<std::string>& addresses,
                                               const ClientOptions& options, const std::stop_token& stop) {
  const os::CancellationDisabled no_cancellation;
  ClientOptions logged = options;
  logged.observer = detail::observer_or_default(options.observer);
  if (options.connect_timeout <= Milliseconds(0))
    return Error(errc::invalid_argument, "connect_timeout limits each attempt, so it must be at least 1 ms");
  if (Error error = detail::check_client_options(addresses, options); error != errc::ok) return error;
  const auto clock = runtime::make_system_clock();
  detail::WaitingCall waiting(fmt::format("connect to {}", fmt::join(addresses, ", ")), *clock,
                              logged.observer.get());
  // Without a `keep_alive`, a quick start matters more than traffic.
  const remote::Slowdown slowdown{clock->steady(), options.keep_alive};
  while (!stop.stop_requested()) {
    auto client = detail::connect_client(addresses, logged, nullptr, stop);
    if (client) {
      waiting.note_success();
      return client;
    }
    Error error = decisive_connect_error(addresses, options, stop, client.error());
    if (stop.stop_requested()) break;
    if (!node::is_outage(error)) return error;
    const SteadyTime now = clock->steady();
    pause_before_connecting(slowdown(now + waiting.note_failure(error)) - now, stop);
  }
  return waiting.stopped();
}

}  // namespace peerq
