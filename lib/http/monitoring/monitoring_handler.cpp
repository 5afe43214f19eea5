#include "http/monitoring/monitoring_handler.hpp"

#include <atomic>
#include <string>
#include <utility>

#include "http/monitoring/basic_login.hpp"
#include "http/monitoring/exposition.hpp"
#include "peerq/queue_figures.hpp"

namespace peerq::http {
namespace monitoring {
namespace {

/// Scrapes run one after another, and each holds a worker meanwhile.
constexpr int scrapes_max = 4;

Response plain_response(unsigned status, const std::string& line, Headers headers = {}) {
  headers.emplace_back("Cache-Control", "no-store");
  return {status, "text/plain; charset=utf-8", line + "\n", std::move(headers)};
}

Response refusal_response(const Error& error) {
  if (error == errc::auth_required || error == errc::auth_failed) {
    return plain_response(401, "log in with a user and its password, or with an access key id and its secret",
                          {{"WWW-Authenticate", R"(Basic realm="peerq", charset="UTF-8")"}});
  }
  return plain_response(error == errc::limit_exceeded ? 429 : 503,
                        error.detail.empty() ? error.text() : error.detail);
}

Response probe_response(std::string_view path, const Readiness& readiness) {
  const bool is_ok = path == "/healthz" ? readiness.alive : readiness.ready;
  return is_ok ? plain_response(200, "ok") : plain_response(503, readiness.reason);
}

class MonitoringHandler final : public Handler {
 public:
  explicit MonitoringHandler(const Context& context) : context_(context), login_(context) {}

  void handle(Request request, Respond respond) override {
    if (request.method != "GET" && request.method != "HEAD")
      return respond(plain_response(405, "use GET or HEAD", {{"Allow", "GET, HEAD"}}));
    if (request.path != "/metrics") return respond(probe_response(request.path, context_.node.readiness()));
    const auto now = std::chrono::steady_clock::now();
    Scraper scraper{BasicLogin::claimed_name(request), request.client_address};
    login_.check(request, now,
                 [this, scraper = std::move(scraper),
                  respond = std::move(respond)](Result<UserIdentity> user) mutable {
                   if (!user) return respond(refuse(scraper, user.error()));
                   start_scrape(std::move(scraper), std::move(*user), std::move(respond));
                 });
  }

 private:
  /// Identifies a client in the log.
  struct Scraper {
    std::string name;
    std::string address;
  };

  Response refuse(const Scraper& scraper, const Error& error) const {
    Response response = refusal_response(error);
    RefusalReport report{.code = "unavailable",
                         .what = "/metrics",
                         .user = scraper.name,
                         .address = scraper.address,
                         .cause = response.body};
    if (error == errc::auth_required) {
      report.code = "login_required";
      report.level = LogLevel::info;  // many clients send their password only when they are asked for it
    } else if (error == errc::auth_failed) {
      report.code = "metrics_login";
      report.cause = "the user name or password is wrong";
    } else if (error == errc::limit_exceeded) {
      report.code = "login_limit";
    }
    log_refusal(*context_.refusals, context_.node, report);
    return response;
  }

  void start_scrape(Scraper scraper, UserIdentity user, Respond respond) {
    if (scrapes_.fetch_add(1) >= scrapes_max) {
      --scrapes_;
      return respond(refuse(scraper, {errc::in_use, "too many scrapes are in progress"}));
    }
    context_.workers.post(
        [this, scraper = std::move(scraper), user = std::move(user), respond = std::move(respond)]() mutable {
          Response response = scrape(scraper, user);
          --scrapes_;
          respond(std::move(response));
        });
  }

  Response scrape(const Scraper& scraper, const UserIdentity& user) const {
    const NodeAccess& node = context_.node;
    auto metrics = node.metrics_for(user, {.max_queues = context_.options.max_metrics_queues});
    if (!metrics) return refuse(scraper, metrics.error());
    const auto topics = read_topic_figures(node, user, context_.options.max_metrics_queues);
    if (!topics) return refuse(scraper, topics.error());
    // The series of totals stand for the whole peer, so partial sums are left out. Only the pattern `*`
    // matches the name "*".
    const bool sees_all_queues = !(node.rights(user, "*") & (Right::look | Right::monitor)).empty();
    const Totals totals{.of_queues = sees_all_queues, .of_users = user.administrator};
    return {200,
            "text/plain; version=0.0.4; charset=utf-8",
            exposition_of(*metrics, node.readiness(), totals, context_.refusals->counts(),
                          context_.sqs_refusals->counts()) +
                topic_exposition(*topics) + bridge_exposition(list_bridges(node, user)) +
                listener_exposition(node.certificate_expiry(), node.refused_connections()),
            {{"Cache-Control", "no-store"}}};
  }

  const Context& context_;
  BasicLogin login_;
  std::atomic<int> scrapes_{0};
};

}  // namespace
}  // namespace monitoring

bool is_health_probe(std::string_view path) { return path == "/healthz" || path == "/readyz"; }

Response startup_response(std::string_view path, const Readiness& readiness) {
  if (is_health_probe(path)) return monitoring::probe_response(path, readiness);
  return monitoring::plain_response(503, "the node is starting", {{"Retry-After", "1"}});
}

std::unique_ptr<Handler> make_monitoring_handler(const Context& context) {
  return std::make_unique<monitoring::MonitoringHandler>(context);
}

}  // namespace peerq::http
