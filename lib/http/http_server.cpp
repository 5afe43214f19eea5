// HttpServer: joins the web server, the handlers and their worker threads, and closes them in order.

#include <mutex>
#include <utility>

#include "http/router.hpp"
#include "http/server/web_server.hpp"
#include "http/worker_pool.hpp"
#include "os/process_id.hpp"
#include "peerq/http.hpp"

namespace peerq {

namespace http {

namespace {

/// These threads mostly wait for the disk or for other peers.
constexpr std::size_t max_call_threads = 64;
/// A password check takes a core and tens of MiB, and anyone can ask for one.
constexpr std::size_t max_password_threads = 2;
constexpr std::size_t max_response_threads = 4;

class NodeLog final : public Observer {
 public:
  explicit NodeLog(const Node& node) : node_(node) {}
  void log(LogLevel level, std::string_view line) noexcept override { node_.log(level, line); }

 private:
  const NodeAccess node_;
};

HttpOptions normalized(HttpOptions options) {
  while (options.public_url.ends_with('/')) options.public_url.pop_back();
  return options;
}

}  // namespace

class Module {
 public:
  Module(const Node& node, const HttpOptions& options)
      : log_(std::make_shared<NodeLog>(node)),
        workers_("peerq-http-call", max_call_threads, log_),
        password_workers_("peerq-http-auth", max_password_threads, log_),
        response_workers_("peerq-http-send", max_response_threads, log_),
        context_{NodeAccess(node), normalized(options), workers_, password_workers_, response_workers_} {}
  ~Module() { close(); }

  Result<void> start(const std::vector<std::string>& addresses) {
    if (auto started = workers_.start(); !started) return started;
    if (auto started = password_workers_.start(); !started) return started;
    if (auto started = response_workers_.start(); !started) return started;
    router_ = make_router(context_);
    auto server = WebServer::start(addresses, context_.options, *router_, log_);
    if (!server) return std::move(server).error();
    server_ = std::move(*server);
    return {};
  }

  void close() {
    if (is_in_forked_child()) return;
    const std::lock_guard lock(close_mutex_);
    if (server_) server_->close();  // the workers are still needed to answer its requests
    password_workers_.close();
    workers_.close();
    response_workers_.close();
    router_.reset();
  }

  const WebServer& server() const noexcept { return *server_; }
  /// The threads do not exist there, so nothing can be closed or destroyed.
  bool is_in_forked_child() const noexcept { return os::process_id() != process_; }

 private:
  const pid_t process_ = os::process_id();
  const std::shared_ptr<Observer> log_;
  WorkerPool workers_;
  WorkerPool password_workers_;
  WorkerPool response_workers_;
  const Context context_;
  std::unique_ptr<Handler> router_;
  std::unique_ptr<WebServer> server_;
  std::mutex close_mutex_;
};

}  // namespace http

Result<HttpServer> HttpServer::start(const Node& node, const std::vector<std::string>& addresses,
                                     const HttpOptions& options) {
  auto module = std::make_unique<http::Module>(node, options);
  if (auto started = module->start(addresses); !started) return std::move(started).error();
  return HttpServer(std::move(module));
}

HttpServer::HttpServer(std::unique_ptr<http::Module> module) noexcept : module_(std::move(module)) {}
HttpServer::HttpServer(HttpServer&&) noexcept = default;

HttpServer& HttpServer::operator=(HttpServer&& other) noexcept {
  HttpServer previous(std::move(other));
  module_.swap(previous.module_);
  return *this;
}

HttpServer::~HttpServer() {
  if (module_ && module_->is_in_forked_child()) {
    [[maybe_unused]] const http::Module* const abandoned = module_.release();
  }
}

const std::vector<std::string>& HttpServer::addresses() const noexcept {
  static const std::vector<std::string> none;
  return module_ ? module_->server().addresses() : none;
}

std::size_t HttpServer::connections() const { return module_ ? module_->server().connections() : 0; }

void HttpServer::close() {
  if (module_) module_->close();
}

}  // namespace peerq
