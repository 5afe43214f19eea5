// HttpServer: joins the web server, the handlers and their worker threads, and closes them in order.

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "http/context.hpp"
#include "http/dashboard/dashboard_handler.hpp"
#include "http/handler.hpp"
#include "http/monitoring/monitoring_handler.hpp"
#include "http/public_path.hpp"
#include "http/server/web_server.hpp"
#include "http/sqs/sqs_handler.hpp"
#include "http/worker_pool.hpp"
#include "os/cancellation.hpp"
#include "os/process_id.hpp"
#include "peerq/http.hpp"

namespace peerq {

namespace http {

namespace {

/// Someone has opened the server's address in a browser.
bool asks_for_home_page(const Request& request, std::string_view path) {
  if (request.method != "GET" && request.method != "HEAD") return false;
  return path == "/ui" || (path == "/" && request.query.empty() && request.header("authorization").empty());
}

/// Chooses the handler for a request by its path.
class Router final : public Handler {
 public:
  explicit Router(const Context& context)
      : public_path_(public_path_of(context.options.public_url)),
        sqs_(make_sqs_handler(context)),
        monitoring_(make_monitoring_handler(context)),
        dashboard_(make_dashboard_handler(context)) {}

  Screening screen(const Request& head) override {
    Handler& handler = handler_for(without_prefix(head.path, public_path_));
    if (&handler != monitoring_.get()) return handler.screen(head);
    return {.body_bytes_max = open_route_body_bytes_max};
  }

  void handle(Request request, Respond respond) override {
    const std::string_view path = without_prefix(request.path, public_path_);
    if (asks_for_home_page(request, path))
      return respond({.status = 302, .headers = {{"Location", public_path_ + "/ui/"}}});
    Handler& handler = handler_for(path);
    // A signature covers the path as it was sent.
    if (&handler != sqs_.get()) request.path = std::string(path);
    handler.handle(std::move(request), std::move(respond));
  }

 private:
  Handler& handler_for(std::string_view path) const {
    if (path == "/metrics" || is_health_probe(path)) return *monitoring_;
    if (path == "/ui" || path.starts_with("/ui/")) return *dashboard_;
    return *sqs_;
  }

  const std::string public_path_;
  const std::unique_ptr<Handler> sqs_;
  const std::unique_ptr<Handler> monitoring_;
  const std::unique_ptr<Handler> dashboard_;
};

/// These threads mostly wait for the disk or for other peers.
constexpr std::size_t max_call_threads = 64;
/// A password check takes a core and tens of MiB, and anyone can ask for one.
constexpr std::size_t max_password_threads = 2;
constexpr std::size_t max_response_threads = 4;

HttpOptions normalized(HttpOptions options) {
  while (options.public_url.ends_with('/')) options.public_url.pop_back();
  return options;
}

}  // namespace

/// Writes to the node's log. Keeps the first lines until there is a node.
class NodeLog final : public Observer {
 public:
  void attach(const Node& node) {
    std::unique_lock lock(mutex_);
    node_.emplace(node);
    const auto early = std::exchange(early_lines_, {});
    lock.unlock();
    for (const auto& [level, line] : early) node_->log(level, line);
  }

  void log(LogLevel level, std::string_view line) noexcept override try {
    std::unique_lock lock(mutex_);
    if (node_) {
      lock.unlock();
      node_->log(level, line);
    } else if (early_lines_.size() < early_lines_max) {
      early_lines_.emplace_back(level, line);
    }
  } catch (const std::bad_alloc&) {
    // The line is dropped.
  }

 private:
  static constexpr std::size_t early_lines_max = 100;

  std::mutex mutex_;
  /// Set once.
  std::optional<NodeAccess> node_;
  std::vector<std::pair<LogLevel, std::string>> early_lines_;
};

/// Answers requests itself until it is given the handler of a node.
class StartupHandler final : public Handler {
 public:
  StartupHandler(Observer& log, RefusalLog& refusals, std::string_view public_url)
      : public_path_(public_path_of(public_url)), log_(log), refusals_(refusals) {}

  void set_readiness(const Readiness& readiness) {
    const std::lock_guard lock(mutex_);
    readiness_ = readiness;
  }
  void pass_to(Handler& handler) noexcept { next_.store(&handler, std::memory_order_release); }

  Screening screen(const Request& head) override {
    if (Handler* const next = next_.load(std::memory_order_acquire)) return next->screen(head);
    return {.refusal = own_response(head)};
  }

  void handle(Request request, Respond respond) override {
    if (Handler* const next = next_.load(std::memory_order_acquire))
      return next->handle(std::move(request), std::move(respond));
    respond(own_response(request));
  }

 private:
  Response own_response(const Request& request) {
    const std::string_view path = without_prefix(request.path, public_path_);
    std::unique_lock lock(mutex_);
    Response response = startup_response(path, readiness_);
    lock.unlock();
    if (!is_health_probe(path))
      log_refusal(refusals_, log_,
                  {.code = "starting",
                   .address = request.client_address,
                   .cause = response.body,
                   .level = LogLevel::info});
    return response;
  }

  const std::string public_path_;
  Observer& log_;
  RefusalLog& refusals_;
  std::atomic<Handler*> next_{nullptr};
  std::mutex mutex_;
  Readiness readiness_{.alive = true, .reason = "the node is starting"};
};

class Module {
 public:
  explicit Module(const HttpOptions& options)
      : options_(normalized(options)),
        workers_("peerq-http-call", max_call_threads, log_),
        password_workers_("peerq-http-auth", max_password_threads, log_),
        response_workers_("peerq-http-send", max_response_threads, log_) {}
  ~Module() { close(); }

  Result<void> listen(const std::vector<std::string>& addresses) {
    auto server = WebServer::start(addresses, options_, front_, log_, {}, refusals_);
    if (!server) return std::move(server).error();
    server_ = std::move(*server);
    attach_certificate();
    return {};
  }

  Result<void> start_workers() {
    if (auto started = workers_.start(); !started) return started;
    if (auto started = password_workers_.start(); !started) return started;
    return response_workers_.start();
  }

  Result<void> serve(const Node& node) {
    if (is_in_forked_child()) return errc::closed;
    const std::lock_guard lock(close_mutex_);
    if (is_closed_) return errc::closed;
    if (context_) return Error(errc::invalid_argument, "this HTTP server already serves a node");
    log_->attach(node);
    context_.emplace(
        Context{NodeAccess(node), options_, workers_, password_workers_, response_workers_, refusals_});
    router_ = std::make_unique<Router>(*context_);
    front_.pass_to(*router_);
    attach_certificate();
    return {};
  }

  void set_readiness(const Readiness& readiness) { front_.set_readiness(readiness); }

  void close() {
    if (is_in_forked_child()) return;
    const std::lock_guard lock(close_mutex_);
    is_closed_ = true;
    if (server_) server_->close();  // the workers are still needed to answer its requests
    password_workers_.close();
    workers_.close();
    response_workers_.close();
    router_.reset();
    certificate_watch_.reset();
  }

  const WebServer& server() const noexcept { return *server_; }
  /// The threads do not exist there, so nothing can be closed or destroyed.
  bool is_in_forked_child() const noexcept { return os::process_id() != process_; }

 private:
  /// It needs both the listeners and the node, which come in either order.
  void attach_certificate() {
    if (!server_ || !context_) return;
    server_->cover_own_address(context_->node.peer_address());
    if (auto certificate = server_->certificate())
      certificate_watch_ = context_->node.watch_certificate(std::move(certificate));
  }

  const pid_t process_ = os::process_id();
  const HttpOptions options_;
  const std::shared_ptr<NodeLog> log_ = std::make_shared<NodeLog>();
  const std::shared_ptr<RefusalLog> refusals_ = std::make_shared<RefusalLog>();
  WorkerPool workers_;
  WorkerPool password_workers_;
  WorkerPool response_workers_;
  std::optional<Context> context_;
  std::unique_ptr<Handler> router_;
  StartupHandler front_{*log_, *refusals_, options_.public_url};
  std::unique_ptr<WebServer> server_;
  std::shared_ptr<void> certificate_watch_;
  std::mutex close_mutex_;
  bool is_closed_ = false;
};

}  // namespace http

Result<HttpServer> HttpServer::start(const Node& node, const std::vector<std::string>& addresses,
                                     const HttpOptions& options) {
  const os::CancellationDisabled no_cancellation;
  auto module = std::make_unique<http::Module>(options);
  if (auto started = module->start_workers(); !started) return std::move(started).error();
  if (auto serving = module->serve(node); !serving) return std::move(serving).error();
  if (auto listening = module->listen(addresses); !listening) return std::move(listening).error();
  return HttpServer(std::move(module));
}

Result<HttpServer> HttpServer::listen(const std::vector<std::string>& addresses, const HttpOptions& options) {
  const os::CancellationDisabled no_cancellation;
  auto module = std::make_unique<http::Module>(options);
  if (auto started = module->start_workers(); !started) return std::move(started).error();
  if (auto listening = module->listen(addresses); !listening) return std::move(listening).error();
  return HttpServer(std::move(module));
}

void HttpServer::set_readiness(const Readiness& readiness) {
  if (module_) module_->set_readiness(readiness);
}

Result<void> HttpServer::serve(const Node& node) {
  const os::CancellationDisabled no_cancellation;
  if (!module_) return errc::closed;
  return module_->serve(node);
}

HttpServer::HttpServer(std::unique_ptr<http::Module> module) noexcept : module_(std::move(module)) {}
HttpServer::HttpServer(HttpServer&&) noexcept = default;

HttpServer& HttpServer::operator=(HttpServer&& other) noexcept {
  HttpServer previous(std::move(other));
  module_.swap(previous.module_);
  return *this;
}

HttpServer::~HttpServer() {
  const os::CancellationDisabled no_cancellation;
  if (module_ && module_->is_in_forked_child()) {
    [[maybe_unused]] const http::Module* const abandoned = module_.release();
  }
  module_.reset();
}

const std::vector<std::string>& HttpServer::addresses() const noexcept {
  static const std::vector<std::string> none;
  return module_ ? module_->server().addresses() : none;
}

std::size_t HttpServer::connections() const { return module_ ? module_->server().connections() : 0; }

void HttpServer::close() {
  const os::CancellationDisabled no_cancellation;
  if (module_) module_->close();
}

}  // namespace peerq
