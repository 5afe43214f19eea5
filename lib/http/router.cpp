#include "http/router.hpp"

#include <utility>

#include "http/dashboard/dashboard_handler.hpp"
#include "http/monitoring/monitoring_handler.hpp"
#include "http/public_path.hpp"
#include "http/sqs/sqs_handler.hpp"

namespace peerq::http {

namespace {

/// Anyone may call the routes other than SQS, and none of them needs a large body.
constexpr std::size_t open_route_body_bytes_max = std::size_t{16} << 10;

/// Someone has opened the server's address in a browser.
bool asks_for_home_page(const Request& request, std::string_view path) {
  if (request.method != "GET" && request.method != "HEAD") return false;
  return path == "/ui" || (path == "/" && request.query.empty() && request.header("authorization").empty());
}

class Router final : public Handler {
 public:
  explicit Router(const Context& context)
      : public_path_(public_path_of(context.options.public_url)),
        sqs_(make_sqs_handler(context)),
        monitoring_(make_monitoring_handler(context)),
        dashboard_(make_dashboard_handler(context)) {}

  Screening screen(const Request& head) override {
    if (&handler_for(without_prefix(head.path, public_path_)) == sqs_.get()) return sqs_->screen(head);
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
    if (path == "/metrics" || path == "/healthz" || path == "/readyz") return *monitoring_;
    if (path == "/ui" || path.starts_with("/ui/")) return *dashboard_;
    return *sqs_;
  }

  const std::string public_path_;
  const std::unique_ptr<Handler> sqs_;
  const std::unique_ptr<Handler> monitoring_;
  const std::unique_ptr<Handler> dashboard_;
};

}  // namespace

std::unique_ptr<Handler> make_router(const Context& context) { return std::make_unique<Router>(context); }

}  // namespace peerq::http
