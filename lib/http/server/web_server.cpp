#include "http/server/web_server.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "http/server/listener.hpp"
#include "http/server/tls_profile.hpp"
#include "os/net/tls_validity.hpp"
#include "os/resource_limits.hpp"
#include "os/threads.hpp"
#include "os/url.hpp"

namespace peerq::http {

namespace server {

namespace {

Result<void> check_options(const HttpOptions& options) {
  if (options.threads < 1 || options.threads > max_io_threads)
    return Error(errc::invalid_argument, fmt::format("HttpOptions::threads must be between 1 and {}, not {}",
                                                     max_io_threads, options.threads));
  if (options.max_connections == 0)
    return Error(errc::invalid_argument, "HttpOptions::max_connections must be at least 1");
  if (options.client_timeout.count() <= 0 || options.idle_timeout.count() <= 0)
    return Error(errc::invalid_argument, "HttpOptions::client_timeout and idle_timeout must be positive");
  return {};
}

Result<std::vector<ListenAddress>> check_addresses(const std::vector<std::string>& texts,
                                                   const HttpOptions& options) {
  if (texts.empty()) return Error(errc::invalid_argument, "an HTTP server needs at least one address");
  std::vector<ListenAddress> addresses;
  for (const std::string& text : texts) {
    const auto address = parse_listen_address(text);
    if (!address) return address.error();
    if (!address->is_tls && !address->endpoint.address().is_loopback() && !options.plain_http &&
        !options.insecure)
      return Error(
          errc::config_insecure,
          fmt::format("cannot listen on {}: http:// is unencrypted and other machines can reach this "
                      "address; use https:// or 127.0.0.1, or allow it with `plain_http`",
                      text));
    addresses.push_back(*address);
  }
  return addresses;
}

/// Clients must not take the descriptors that the node needs for its files and its peers.
std::size_t affordable_connections(std::size_t wanted) {
  const auto limit = os::resource_limit(RLIMIT_NOFILE);
  if (!limit) return wanted;
  const std::uint64_t reserved = std::min<std::uint64_t>(*limit / 4, 1024) + max_surplus_connections;
  return std::min<std::uint64_t>(wanted, *limit > reserved ? *limit - reserved : 1);
}

/// Keeps deadlines within the clock's range.
std::chrono::milliseconds bounded(std::chrono::milliseconds timeout) {
  return std::min<std::chrono::milliseconds>(timeout, std::chrono::years(10));
}

/// Shows the certificate of the https:// listeners to the node, which warns before it expires. It has no
/// socket, and keeps the listeners' context current while no client connects.
class HttpsCertificate final : public port::Listener {
 public:
  HttpsCertificate(std::string address, std::shared_ptr<os::TlsContext> tls)
      : address_(std::move(address)), tls_(std::move(tls)) {}

  const std::string& address() const noexcept override { return address_; }

  std::optional<port::CertificateValidity> certificate_validity() const override {
    const auto context = tls_->current();
    if (!context) return std::nullopt;
    return os::shortest_validity(context->get());
  }

 private:
  const std::string address_;
  const std::shared_ptr<os::TlsContext> tls_;
};

class AsioWebServer final : public WebServer {
 public:
  explicit AsioWebServer(std::shared_ptr<SharedState> shared) noexcept : shared_(std::move(shared)) {}
  ~AsioWebServer() override { close(); }

  Result<void> open(const std::vector<ListenAddress>& addresses, const HttpOptions& options) {
    loops_.reserve(options.threads);
    threads_.reserve(options.threads);
    while (loops_.size() < options.threads) {
      if (auto added = add_loop(); !added) return added;
    }
    for (const ListenAddress& address : addresses) {
      if (auto added = add_listener(address, options); !added) return added;
    }
    loops_.front()->post([this] {
      for (const auto& listener : listeners_) listener->accept();
    });
    return {};
  }

  const std::vector<std::string>& addresses() const noexcept override { return addresses_; }
  std::size_t connections() const noexcept override { return shared_->connections; }

  std::unique_ptr<port::Listener> certificate() const override {
    for (const std::string& address : addresses_) {
      // All addresses have the same certificate.
      if (address.starts_with("https://")) return std::make_unique<HttpsCertificate>(address, tls_);
    }
    return nullptr;
  }

  void close() override {
    if (threads_.empty()) return;
    // From the listeners' thread, so that each loop has started all its connections before it stops.
    post_or_halt(*loops_.front(), [this] {
      for (const auto& listener : listeners_) listener->close();
      for (const auto& loop : loops_) post_or_halt(*loop, [loop] { loop->stop(); });
    });
    for (std::thread& thread : std::exchange(threads_, {})) thread.join();
    listeners_.clear();
    loops_.clear();
  }

  void cover_own_address(const std::string& address) override {
    if (!tls_ || !address.starts_with("tls://")) return;
    if (const auto url = os::Url::parse(address)) tls_->cover_host(url->host);
  }

 private:
  /// If there is no memory for the task, all loops end at once, and their requests stay unanswered.
  template <class Function>
  void post_or_halt(IoLoop& target, Function function) noexcept {
    if (target.try_post(std::move(function))) return;
    for (const auto& loop : loops_) loop->context().stop();
  }

  Result<void> add_loop() {
    return os::start_event_loop([this]() -> Result<void> {
      auto loop = std::make_shared<IoLoop>(shared_);
      threads_.push_back(os::start_thread("peerq-http", [loop] { loop->run(); }));
      loops_.push_back(std::move(loop));
      return {};
    });
  }

  Result<void> add_listener(const ListenAddress& address, const HttpOptions& options) {
    if (address.is_tls && !tls_) {
      tls_ = std::make_shared<os::TlsContext>(options.tls, https_profile());
      tls_->log_to(shared_->log);
      if (auto loaded = tls_->current(); !loaded) return std::move(loaded).error();
    }
    const bool checks_host = options.insecure && address.endpoint.address().is_loopback();
    listeners_.push_back(
        std::make_unique<Listener>(loops_, address.is_tls ? tls_.get() : nullptr, checks_host));
    auto bound = listeners_.back()->bind(address);
    if (!bound) return std::move(bound).error();
    addresses_.push_back(std::move(*bound));
    return {};
  }

  const std::shared_ptr<SharedState> shared_;
  std::vector<std::shared_ptr<IoLoop>> loops_;
  std::vector<std::thread> threads_;
  std::shared_ptr<os::TlsContext> tls_;
  std::vector<std::unique_ptr<Listener>> listeners_;
  std::vector<std::string> addresses_;
};

}  // namespace

}  // namespace server

Result<std::unique_ptr<WebServer>> WebServer::start(const std::vector<std::string>& addresses,
                                                    const HttpOptions& options, Handler& handler,
                                                    std::shared_ptr<Observer> log,
                                                    const server::SizeLimits& limits,
                                                    std::shared_ptr<RefusalLog> refusals) {
  if (const auto valid = server::check_options(options); !valid) return valid.error();
  const auto parsed = server::check_addresses(addresses, options);
  if (!parsed) return parsed.error();
  const auto public_host = server::public_host_of(options.public_url);
  if (!public_host) return public_host.error();

  const auto shared = std::make_shared<server::SharedState>();
  shared->handler = &handler;
  shared->log = std::move(log);
  shared->refusals = std::move(refusals);
  shared->limits = limits;
  shared->client_timeout = server::bounded(options.client_timeout);
  shared->idle_timeout = server::bounded(options.idle_timeout);
  shared->max_connections = server::affordable_connections(options.max_connections);
  shared->public_host = *public_host;
  auto web_server = std::make_unique<server::AsioWebServer>(shared);
  if (const auto opened = web_server->open(*parsed, options); !opened) return opened.error();
  if (const std::string warning = server::public_url_warning(options.public_url); !warning.empty())
    shared->log->log(LogLevel::warning, warning);
  if (shared->max_connections < options.max_connections)
    shared->log->log(LogLevel::info, fmt::format("HTTP is limited to {} connections, because {}",
                                                 shared->max_connections, os::limit_text(RLIMIT_NOFILE)));
  return std::unique_ptr<WebServer>(std::move(web_server));
}

}  // namespace peerq::http
