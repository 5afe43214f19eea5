#include "tools/peerq/commands/listeners.hpp"

#include <algorithm>
#include <filesystem>
#include <future>
#include <mutex>
#include <set>
#include <string_view>
#include <utility>

#include "peerq/server.hpp"
#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/input/values.hpp"

namespace peerq::tool {

/// Holds new connections back until it is known whether they are served. **Thread** any.
class ClientGate {
 public:
  /// Only the first call counts.
  void decide(bool admits) {
    std::call_once(decided_, [&] { decision_.set_value(admits); });
  }
  bool wait() const { return std::shared_future<bool>(admits_).get(); }

 private:
  std::once_flag decided_;
  std::promise<bool> decision_;
  const std::shared_future<bool> admits_ = decision_.get_future().share();
};

namespace {

/// For a connection that is dropped. Without a handler, its client would be told that it was rejected.
struct DroppedConnection final : port::ConnectionHandler {
  void on_open() override {}
  void on_frame(SharedBytes) override {}
  void on_end(const Error&) override {}
};

class GatedListener final : public port::Listener {
 public:
  GatedListener(std::unique_ptr<port::Listener> inner, std::shared_ptr<ClientGate> gate) noexcept
      : inner_(std::move(inner)), gate_(std::move(gate)) {}
  /// The inner listener's destructor waits for an acceptor, which may be waiting at the gate.
  ~GatedListener() override { gate_->decide(false); }

  const std::string& address() const noexcept override { return inner_->address(); }
  std::optional<port::CertificateValidity> certificate_validity() const override {
    return inner_->certificate_validity();
  }

 private:
  const std::unique_ptr<port::Listener> inner_;
  const std::shared_ptr<ClientGate> gate_;
};

/// Waiting at the gate blocks the transport's thread, which has no connection to serve before the decision.
class GatedTransport final : public port::Transport {
 public:
  GatedTransport(std::shared_ptr<port::Transport> inner, std::shared_ptr<ClientGate> gate) noexcept
      : inner_(std::move(inner)), gate_(std::move(gate)) {}

  bool has_scheme(std::string_view scheme) const noexcept override { return inner_->has_scheme(scheme); }

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    auto gated = [gate = gate_, accept = std::move(acceptor)](std::shared_ptr<port::Connection> one) mutable {
      return gate->wait() ? accept(std::move(one)) : std::make_shared<DroppedConnection>();
    };
    auto listener = inner_->listen(address, options, std::move(gated));
    if (!listener) return listener;
    return std::unique_ptr<port::Listener>(std::make_unique<GatedListener>(std::move(*listener), gate_));
  }

  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    return inner_->dial(address, options, std::move(handler));
  }

  Result<void> cover_own_address(const std::string& address) override {
    return inner_->cover_own_address(address);
  }

 private:
  const std::shared_ptr<port::Transport> inner_;
  const std::shared_ptr<ClientGate> gate_;
};

ServerOptions server_options_of(const Serve& wanted, const Common& common) {
  ServerOptions options{.tls = wanted.tls,
                        .shm = {.allowed_uids = wanted.allowed_uids},
                        .plain_tcp = wanted.plain_tcp,
                        .insecure = common.insecure};
  const bool is_plain = options.plain_tcp || options.insecure;
  options.transports = all_transports({.tls = options.tls, .insecure = is_plain}, options.shm);
  return options;
}

#ifndef PEERQ_WITHOUT_HTTP
HttpOptions http_options_of(const Serve& wanted, const Common& common) {
  return {.tls = wanted.tls,
          .plain_http = wanted.http.plain_http,
          .insecure = common.insecure,
          .public_url = wanted.http.public_url,
          .sqs_accept_unenforced = wanted.http.sqs_accept_unenforced,
          .sqs_topics = wanted.http.sqs_topics};
}
#endif

/// What two listeners compete for: the path of a socket, or a port.
std::string socket_of(const std::string& address) {
  constexpr std::string_view shm = "shm://";
  if (!address.starts_with(shm)) {
    const std::string port = address.substr(address.rfind(':') + 1);
    return port.substr(0, port.find_last_not_of('/') + 1);
  }
  std::error_code error;
  const auto path = std::filesystem::weakly_canonical(address.substr(shm.size()), error);
  return error ? address : path.string();
}

Result<std::unique_ptr<port::Listener>> listen_without_serving(const ServerOptions& options,
                                                               const std::string& address) {
  const auto transport = listening_transport(options.transports, address);
  if (!transport) return transport.error();
  const auto drop = [](const std::shared_ptr<port::Connection>&) -> std::shared_ptr<port::ConnectionHandler> {
    return std::make_shared<DroppedConnection>();
  };
  return (*transport)->listen(address, {}, drop);
}

}  // namespace

Listeners::Listeners(const Serve& wanted, const Common& common)
    : wanted_(wanted), common_(common), gate_(std::make_shared<ClientGate>()) {}

void Listeners::bind_http() {
#ifndef PEERQ_WITHOUT_HTTP
  if (!wanted_.http.addresses.empty())
    http_ = need(HttpServer::listen(wanted_.http.addresses, http_options_of(wanted_, common_)));
#endif
}

void Listeners::set_readiness([[maybe_unused]] const Readiness& readiness) {
#ifndef PEERQ_WITHOUT_HTTP
  if (http_) http_->set_readiness(readiness);
#endif
}

void Listeners::bind(const Node& node) {
  const std::vector<std::string> addresses(wanted_.addresses.begin() + (wanted_.peers.empty() ? 0 : 1),
                                           wanted_.addresses.end());
  if (addresses.empty()) return;
  ServerOptions options = server_options_of(wanted_, common_);
  for (auto& transport : options.transports) transport = std::make_shared<GatedTransport>(transport, gate_);
  native_ = need(Server::start(node, addresses, options));
}

std::vector<std::string> Listeners::serve([[maybe_unused]] const Node& node) {
  gate_->decide(true);
  std::vector<std::string> bound;
  if (!wanted_.peers.empty())
    bound.push_back(standard_address(wanted_.addresses.front(), !wanted_.tls.certificate_file.empty()));
  if (native_) bound.insert(bound.end(), native_->addresses().begin(), native_->addresses().end());
#ifndef PEERQ_WITHOUT_HTTP
  if (http_) {
    need(http_->serve(node));
  } else if (!wanted_.http.addresses.empty()) {
    http_ = need(HttpServer::start(node, wanted_.http.addresses, http_options_of(wanted_, common_)));
  }
  if (http_) bound.insert(bound.end(), http_->addresses().begin(), http_->addresses().end());
#endif
  return bound;
}

std::vector<Failure> listener_failures(const Serve& wanted, const Common& common,
                                       const std::vector<std::string>& own) {
  std::vector<Failure> failures;
  std::set<std::string> seen;
  // A listener reports `in_use` only after its other checks.
  const auto check = [&](const std::string& address, const Error& error, const NamedOption& option) {
    const bool is_own = error == errc::in_use && std::ranges::contains(own, socket_of(address), socket_of);
    if (error == errc::ok || (is_own && seen.insert(address).second)) return;
    failures.push_back({.error = error, .option = option});
  };
  // All stay bound until the end, because they may conflict with each other.
  const ServerOptions options = server_options_of(wanted, common);
  std::vector<Result<std::unique_ptr<port::Listener>>> native;
  const auto check_native = [&](const NamedOption& option) {
    const std::string address = standard_address(option.value, !wanted.tls.certificate_file.empty());
    native.push_back(listen_without_serving(options, address));
    check(address, native.back().error(), option);
  };
  for (const std::string& address : wanted.addresses) check_native({"--listen", address});
  if (const std::string local = own_local_address(wanted); !local.empty()) check_native({"--local", local});
#ifndef PEERQ_WITHOUT_HTTP
  std::vector<Result<HttpServer>> http;
  for (const std::string& address : wanted.http.addresses) {
    http.push_back(HttpServer::listen({address}, http_options_of(wanted, common)));
    check(address, http.back().error(), {"--http", address});
  }
#endif
  return failures;
}

std::pair<std::string, std::string> split_local_option(const std::string& text) {
  try {
    return pair_of(text, "--local must be ADDRESS=LOCAL");
  } catch (const Failure& failure) {
    refuse_usage(failure.error.detail, {"--local", text});
  }
}

std::string own_local_address(const Serve& wanted) {
  if (wanted.peers.empty()) return {};
  const bool uses_tls = !wanted.tls.certificate_file.empty();
  const std::string& own = wanted.address.empty() ? wanted.addresses.front() : wanted.address;
  for (const std::string& text : wanted.local_addresses) {
    const auto [address, local] = split_local_option(text);
    if (standard_address(address, uses_tls) == standard_address(own, uses_tls)) return local;
  }
  return {};
}

}  // namespace peerq::tool
