// A Boost.Beast service that embeds a peer. `POST /jobs` stores a job, which any instance may process.
// `GET /readyz` and `GET /healthz` answer health probes, also while the cluster forms.
// Usage: example_service [--leave] [HTTP_PORT DIRECTORY [CREDENTIALS_FILE OWN_ADDRESS PEER_ADDRESSES...]]
// Without addresses it is a single node. It runs until SIGINT or SIGTERM, and then only closes, as an
// instance with a lasting disk should. With --leave it first leaves its cluster, as in ../service.yaml.

#include <fmt/format.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/beast/core.hpp>
#include <boost/beast/http.hpp>
#include <charconv>
#include <cstdio>
#include <functional>
#include <latch>
#include <peerq/asio.hpp>
#include <peerq/peerq.hpp>

#include "run_and_leave.hpp"

namespace {

using namespace std::chrono_literals;
namespace asio = boost::asio;
namespace beast = boost::beast;
namespace http = beast::http;
using asio::use_awaitable;
using asio::ip::tcp;

using Request = http::request<http::string_body>;
using Response = http::response<http::string_body>;

Response respond(http::status status, const std::string& text) {
  Response response(status, 11, text + '\n');
  response.set(http::field::content_type, "text/plain; charset=utf-8");
  response.keep_alive(false);
  response.prepare_payload();
  return response;
}

/// The HTTP side of the service, on loopback. Only its own thread uses its fields.
class Frontend {
 public:
  Frontend(std::uint16_t port, std::stop_source stopping)
      : acceptor_(thread_, {asio::ip::address_v4::loopback(), port}) {
    fmt::print("listening on http://127.0.0.1:{}\n", acceptor_.local_endpoint().port());
    signals_.async_wait([stopping = std::move(stopping)](auto, int) mutable { stopping.request_stop(); });
    accept();
  }
  ~Frontend() { finish(); }

  void report_waiting(const peerq::Readiness& health) {
    asio::post(thread_, [this, health] {
      waiting_ = health;
      node_.reset();
      jobs_.reset();
    });
  }

  void start_serving(const std::shared_ptr<const peerq::Node>& node, const peerq::Queue& jobs) {
    asio::post(thread_, [this, node, jobs] {
      node_ = node;
      jobs_ = jobs;
    });
  }

  /// Stops accepting, and waits for the requests that have begun.
  void finish() {
    asio::post(thread_, [this] {
      acceptor_.close();
      signals_.cancel();
    });
    thread_.join();
  }

 private:
  void accept() {
    acceptor_.async_accept([this](beast::error_code error, tcp::socket socket) {
      if (!error) asio::co_spawn(thread_, serve(beast::tcp_stream(std::move(socket))), asio::detached);
      if (!acceptor_.is_open()) return;
      if (!error) return accept();
      fmt::print(stderr, "cannot accept a connection: {}\n", error.message());
      pause_.expires_after(1s);
      pause_.async_wait([this](beast::error_code) { accept(); });
    });
  }

  asio::awaitable<void> serve(beast::tcp_stream stream) {
    stream.expires_after(10s);
    beast::flat_buffer buffer;
    Request request;
    co_await http::async_read(stream, buffer, request, use_awaitable);
    const Response response = co_await answer(request);
    stream.expires_after(10s);
    co_await http::async_write(stream, response, use_awaitable);
  }

  asio::awaitable<Response> answer(const Request& request) {
    constexpr auto unavailable = http::status::service_unavailable;
    if (request.target() == "/readyz" || request.target() == "/healthz") {
      const peerq::Readiness health = node_ ? node_->readiness() : waiting_;
      const bool is_ok = request.target() == "/readyz" ? health.ready : health.alive;
      co_return respond(is_ok ? http::status::ok : unavailable, health.reason);
    }
    if (request.target() != "/jobs" || request.method() != http::verb::post)
      co_return respond(http::status::not_found, "use POST /jobs, GET /readyz or GET /healthz");
    if (!jobs_) co_return respond(unavailable, waiting_.reason);

    // After a 503 the job may be stored or not. With a key, the caller can safely post it again.
    const peerq::SendOptions options{.deduplication_id = std::string(request["Idempotency-Key"]),
                                     .timeout = 5s};
    const auto sent = co_await peerq::async_send(*jobs_, request.body(), options, use_awaitable);
    if (sent) co_return respond(http::status::accepted, "stored");
    const bool is_bad =
        sent.error() == peerq::errc::invalid_argument || sent.error() == peerq::errc::message_too_large;
    co_return respond(is_bad ? http::status::bad_request : unavailable, sent.error().text());
  }

  asio::thread_pool thread_{1};
  asio::signal_set signals_{thread_, SIGINT, SIGTERM};
  tcp::acceptor acceptor_;
  asio::steady_timer pause_{thread_};
  peerq::Readiness waiting_{.alive = true, .reason = "starting"};
  std::shared_ptr<const peerq::Node> node_;
  std::optional<peerq::Queue> jobs_;
};

/// Accepts and processes jobs until `stop`.
void serve(const std::shared_ptr<peerq::Node>& node, Frontend& frontend, const std::stop_token& stop) {
  frontend.report_waiting({.alive = true, .reason = "waiting for a quorum"});
  const auto jobs = node->declare_queue_when_ready("jobs", {.max_receives = 3}, stop);
  if (stop.stop_requested() || node->has_left_cluster()) return;
  peerq::Consumer worker(jobs.value(),
                         [](const peerq::Delivery& job) { fmt::print("processed {:?}\n", job.body()); });
  frontend.start_serving(node, *jobs);
  std::latch stopped(1);
  const std::stop_callback on_stop(stop, [&] { stopped.count_down(); });
  stopped.wait();
  // A leave can take an hour, and a liveness probe must not end it, so the frontend goes on answering.
  frontend.report_waiting({.alive = true, .reason = node->has_left_cluster() ? "joining again" : "stopping"});
  worker.stop(10s);
}

void run(std::uint16_t port, peerq::NodeOptions options, bool leaves) {
  const std::stop_source stopping;
  Frontend frontend(port, stopping);
  options.stop = stopping.get_token();
  if (options.cluster) options.cluster->on_waiting = std::bind_front(&Frontend::report_waiting, &frontend);
  if (leaves && options.cluster)
    return run_and_leave(options, [&](const auto& node, const auto& stop) { serve(node, frontend, stop); });
  auto opened = peerq::Node::open(options);
  if (!opened && options.stop.stop_requested()) return;
  const auto node = std::make_shared<peerq::Node>(std::move(opened).value());
  serve(node, frontend, options.stop);
  frontend.finish();
  node->close().value();
}

}  // namespace

int main(int argc, char** argv) try {
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  const bool leaves = argc > 1 && std::string_view(argv[1]) == "--leave";
  if (leaves) {
    --argc;
    ++argv;
  }
  const std::string_view port_text = argc > 1 ? argv[1] : "8080";
  std::uint16_t port = 0;
  const auto [end, problem] = std::from_chars(port_text.data(), port_text.data() + port_text.size(), port);
  if (problem != std::errc() || *end != '\0' || argc == 4 || argc == 5) {
    std::fputs(
        "usage: example_service [--leave] [HTTP_PORT DIRECTORY [CREDENTIALS_FILE OWN_ADDRESS "
        "PEER_ADDRESSES...]]\n",
        stderr);
    return 2;
  }
  peerq::NodeOptions options{.data_dir = argc > 2 ? argv[2] : "service.peerq",
                             .max_disk_bytes = 8ULL << 30};  // below the size of the volume
  if (argc > 3) {
    options.cluster = {
        .address = argv[4], .peers = {argv + 5, argv + argc}, .auto_join = true, .credentials_file = argv[3]};
  }
  run(port, options, leaves);
} catch (const std::exception& failure) {
  fmt::print(stderr, "{}\n", failure.what());
  return 1;
}
