#include "http/dashboard/dashboard_handler.hpp"

#include <algorithm>
#include <atomic>
#include <charconv>
#include <chrono>
#include <optional>
#include <string>
#include <string_view>

#include "http/dashboard/api.hpp"
#include "http/dashboard/assets.hpp"
#include "http/dashboard/call_arguments.hpp"
#include "http/dashboard/sampler.hpp"
#include "http/dashboard/sessions.hpp"
#include "http/encoding.hpp"
#include "http/handler.hpp"
#include "http/login_throttle.hpp"
#include "peerq/base/result.hpp"
#include "peerq/http.hpp"
#include "peerq/node_access.hpp"
#include "peerq/version.hpp"

namespace peerq::http::dashboard {
namespace {

// What keeps other sites out of the dashboard: origin checks, cookies and response headers.

constexpr std::size_t nowhere = std::string_view::npos;
constexpr std::chrono::seconds device_cookie_lifetime = std::chrono::days(365);

/// Returns the host and port of an http or https URL, or an empty view.
std::string_view authority_of(std::string_view url) {
  if (!url.starts_with("http://") && !url.starts_with("https://")) return {};
  url.remove_prefix(url.find("//") + 2);
  return url.substr(0, url.find('/'));
}

/// Returns the port, or an empty view if there is none.
std::string_view port_of(std::string_view authority) {
  const std::size_t colon = authority.find_last_not_of("0123456789");
  return colon != nowhere && authority[colon] == ':' ? authority.substr(colon + 1) : std::string_view();
}

/// Whether the host is an IP address or a name that nobody can register in the public DNS.
bool is_local_name(std::string_view authority) {
  const std::string_view host = authority.substr(0, authority.find(':'));
  return host.find('.') == nowhere || host.ends_with(".localhost") ||
         host.find_first_not_of("0123456789.") == nowhere;
}

/// Browsers share cookies between the ports of a host, so the port is part of the name.
std::string cookie_prefix(const Request& request, std::string_view kind) {
  return "peerq_" + std::string(kind) + "_" + std::string(port_of(request.header("host"))) + "=";
}

std::string_view read_cookie(const Request& request, std::string_view kind) {
  const std::string prefix = cookie_prefix(request, kind);
  for (std::string_view rest = request.header("cookie"); !rest.empty();) {
    const std::string_view cookie = rest.substr(0, rest.find(';'));
    if (cookie.starts_with(prefix)) return cookie.substr(prefix.size());
    rest.remove_prefix(std::min(rest.size(), rest.find_first_not_of("; ", cookie.size())));
  }
  return {};
}

std::string make_cookie(const Request& request, std::string_view kind, std::string_view value) {
  // Without a Path, the cookie goes only to the API's folder, even if a proxy serves it below a prefix.
  std::string cookie = cookie_prefix(request, kind) + std::string(value) + "; HttpOnly; SameSite=Strict";
  if (request.encrypted || request.header("origin").starts_with("https://")) cookie += "; Secure";
  return cookie;
}

/// The password's version serves as the key: it derives from a random salt, all peers agree on it, and no
/// response contains it.
std::string device_token(const UserIdentity& user) {
  return std::to_string(user.id) + "." +
         to_hex(hmac_sha256(std::to_string(user.password_version), "device of " + user.name));
}

/// Refuses an API request that a page of another site may have caused. **Errors** permission_denied.
Result<void> check_same_origin(const Request& request, const HttpOptions& options) {
  // Another site can add this header only after a CORS preflight, which is never granted.
  if (request.header("x-peerq-dashboard").empty())
    return Error(errc::permission_denied, "the request lacks the header X-Peerq-Dashboard");

  const std::string_view host = request.header("host");
  const auto is_public = [&](std::string_view authority) {
    return !authority.empty() && authority == authority_of(options.public_url);
  };
  const std::string_view origin = request.header("origin");
  const std::string_view from = authority_of(origin);
  // The scheme may be https on an unencrypted connection, behind a proxy that ends TLS.
  const bool is_own = (!from.empty() && from == host) || is_public(from);
  const bool is_downgraded = request.encrypted && origin.starts_with("http://") && !is_public(from);
  const std::string_view site = request.header("sec-fetch-site");
  if ((!origin.empty() && (!is_own || is_downgraded)) || (!site.empty() && site != "same-origin")) {
    return Error(errc::permission_denied,
                 "the request comes from another site; behind a proxy, set the server's public URL");
  }

  // Without a login, a site could otherwise point its own name at this server (DNS rebinding).
  if (options.insecure && !is_local_name(host) && !is_public(host)) {
    return Error(errc::permission_denied,
                 "without a login, open the dashboard by IP address, as localhost, or at the public URL");
  }
  return {};
}

/// Returns the token in the request's session cookie, or an empty view.
std::string_view session_token(const Request& request) { return read_cookie(request, "session"); }

/// Returns the value of a `Set-Cookie` header. An empty token deletes the cookie.
std::string session_cookie(const Request& request, std::string_view token) {
  return make_cookie(request, "session", token) + (token.empty() ? "; Max-Age=0" : "");
}

/// A device cookie shows that the browser has logged in as this user before, with the current password. It
/// logs nobody in. Every peer accepts it, also after a restart. Returns the value of a `Set-Cookie` header.
std::string device_cookie(const Request& request, const UserIdentity& user) {
  return make_cookie(request, "device", device_token(user)) +
         "; Max-Age=" + std::to_string(device_cookie_lifetime.count());
}

/// Whether the request has a valid device cookie of the user with this name.
bool is_known_device(const Request& request, const NodeAccess& node, std::string_view user_name) {
  const std::string_view token = read_cookie(request, "device");
  std::uint64_t id = 0;
  if (std::from_chars(token.data(), token.data() + token.size(), id).ec != std::errc()) return false;
  const auto user = node.find_user(id);
  return user && user->password_version != 0 && equal_in_constant_time(token, device_token(*user)) &&
         user->name == user_name;
}

void add_security_headers(Response& response) {
  Headers& headers = response.headers;
  headers.emplace_back("Content-Security-Policy",
                       "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
                       "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
                       "require-trusted-types-for 'script'");
  headers.emplace_back("X-Content-Type-Options", "nosniff");
  headers.emplace_back("X-Frame-Options", "DENY");
  headers.emplace_back("Cross-Origin-Resource-Policy", "same-origin");
  headers.emplace_back("Referrer-Policy", "same-origin");
  headers.emplace_back("Cache-Control", "no-store");
}

constexpr std::string_view root_path = "/ui/";
constexpr std::string_view api_path = "/ui/api/";
constexpr std::size_t arguments_kib_max = 8;
/// The calls for many dead letters take up to 1,000 ids, and a cursor that grows with the queue's parts.
constexpr std::size_t dead_letter_arguments_kib_max = 128;
/// Limits on the requests that are running or waiting for a worker.
constexpr std::size_t pending_logins_max = 32;
constexpr std::size_t pending_calls_max = 64;

unsigned status_for(errc code) {
  switch (code) {
    case errc::invalid_argument:
    case errc::invalid_name:
    case errc::batch_too_large:
    case errc::not_supported: return 400;
    case errc::auth_required:
    case errc::auth_failed: return 401;
    case errc::permission_denied: return 403;
    case errc::queue_not_found:
    case errc::queue_deleted:
    case errc::message_not_found: return 404;
    case errc::in_use:
    case errc::lease_held: return 409;
    case errc::auth_busy: return 429;
    default: return 503;
  }
}

/// Empty for a success, and for a mistake in the arguments, which the page shows to its user.
std::string_view refusal_code_of(unsigned status, bool names_user) {
  switch (status) {
    case 401: return names_user ? "dashboard_login" : "login_required";
    case 403: return "forbidden";
    case 429: return "login_limit";
    case 503: return "unavailable";
    default: return {};
  }
}

Response json_response(const Json& body, unsigned status = 200) {
  return {.status = status,
          .content_type = "application/json",
          .body = body.dump(-1, ' ', false, Json::error_handler_t::replace)};
}

Response error_response(const Error& error) { return json_response(view_of(error), status_for(error.code)); }

Response method_not_allowed(const char* allowed) {
  Response response =
      json_response(view_of(Error(errc::not_supported, "the method is not allowed here")), 405);
  response.headers.emplace_back("Allow", allowed);
  return response;
}

const char* media_type_of(std::string_view name) {
  if (name.ends_with(".html")) return "text/html; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
  return name.ends_with(".svg") ? "image/svg+xml" : "application/octet-stream";
}

Response asset_response(const Request& request) {
  if (request.method != "GET" && request.method != "HEAD") return method_not_allowed("GET, HEAD");
  const std::string name = request.path == root_path ? "index.html" : request.path.substr(root_path.size());
  for (const Asset& asset : assets()) {
    if (asset.name == name) return {.content_type = media_type_of(name), .body = std::string(asset.content)};
  }
  return {.status = 404, .content_type = "text/plain", .body = "The dashboard has no such file.\n"};
}

bool takes_long_arguments(const Request& request) { return request.path.ends_with("_dead_letters"); }

Result<Json> parse_arguments(const Request& request) {
  const std::string& body = request.body;
  const std::size_t kib_max =
      takes_long_arguments(request) ? dead_letter_arguments_kib_max : arguments_kib_max;
  if (body.size() > kib_max * 1'024)
    return Error(errc::invalid_argument, "the request is larger than " + std::to_string(kib_max) + " KiB");
  Json arguments = Json::parse(body, nullptr, false);
  // The parser takes a NUL for the end of its input.
  if (body.contains('\0') || !arguments.is_object() ||
      std::any_of(arguments.begin(), arguments.end(),
                  [](const Json& value) { return value.is_structured(); }))
    return Error(errc::invalid_argument, "the request must be a JSON object of strings");
  return arguments;
}

/// Posts work to a pool of threads, unless too much of it is pending. **Thread** any.
class Backlog {
 public:
  Backlog(Workers& workers, std::size_t limit) : workers_(workers), limit_(limit) {}

  /// Returns false if it has refused the request instead.
  bool post(UniqueFunction<Response()> work, Respond respond) {
    if (pending_.fetch_add(1) >= limit_) {
      --pending_;
      respond(error_response({errc::limit_exceeded, "the dashboard is busy; try again in a moment"}));
      return false;
    }
    workers_.post([this, task = std::move(work), answer = std::move(respond)]() mutable {
      Response response = task();
      --pending_;
      answer(std::move(response));
    });
    return true;
  }

 private:
  Workers& workers_;
  const std::size_t limit_;
  std::atomic<std::size_t> pending_ = 0;
};

/// A login that the throttles have counted.
struct LoginAttempt {
  std::string user;
  std::string address;
  /// It counts against the user's known devices, and not against its address.
  bool is_from_known_device = false;
};

class DashboardHandler final : public Handler {
 public:
  explicit DashboardHandler(const Context& context)
      : context_(context),
        sampler_(context.node),
        calls_(context.workers, pending_calls_max),
        logins_(context.password_workers, pending_logins_max) {}

  Screening screen(const Request& head) override {
    if (takes_long_arguments(head) && authenticate(head).has_value())
      return {.body_bytes_max = dead_letter_arguments_kib_max * 1'024};
    return {.body_bytes_max = open_route_body_bytes_max};
  }

  void handle(Request request, Respond respond) override {
    route(std::move(request), [answer = std::move(respond)](Response response) mutable {
      add_security_headers(response);
      answer(std::move(response));
    });
  }

 private:
  void route(Request request, Respond respond) {
    if (!request.path.starts_with(api_path)) return respond(asset_response(request));
    if (request.method != "POST") return respond(method_not_allowed("POST"));
    if (const auto checked = check_same_origin(request, context_.options); !checked) {
      respond = recording_refusal(request, {}, std::move(respond));
      return respond(error_response(checked.error()));
    }
    auto arguments = parse_arguments(request);
    if (!arguments) return respond(error_response(arguments.error()));

    std::string name = request.path.substr(api_path.size());
    if (name == "login") return start_login(std::move(request), *arguments, std::move(respond));
    if (name == "logout") return respond(log_out(request));
    auto user = authenticate(request);
    if (name == "session" && (user || user.error() == errc::auth_required))
      return respond(session_response(user ? &*user : nullptr));
    respond = recording_refusal(request, user ? user->name : std::string(), std::move(respond));
    if (!user) return respond(error_response(user.error()));
    calls_.post(
        [this, caller = std::move(*user), call = std::move(name), given = std::move(*arguments),
         stop = request.stop] {
          if (stop.stop_requested()) return error_response(errc::cancelled);
          const auto reply = call_api(context_.node, sampler_, caller, call, given, stop);
          return reply ? json_response(*reply) : error_response(reply.error());
        },
        std::move(respond));
  }

  /// Returns a function that also counts and logs the response if it is a refusal.
  Respond recording_refusal(const Request& request, std::string user, Respond respond) const {
    return [this, user = std::move(user), address = request.client_address, stop = request.stop,
            answer = std::move(respond)](Response response) mutable {
      const std::string_view code = refusal_code_of(response.status, !user.empty());
      // A browser cancels a scan by disconnecting, which is not a refusal.
      const bool is_cancelled = response.status == status_for(errc::cancelled) && stop.stop_requested();
      if (!code.empty() && !is_cancelled) {
        const std::string cause = Json::parse(response.body).value("message", "");
        log_refusal(*context_.refusals, context_.node,
                    {.code = code,
                     .what = "a dashboard request",
                     .user = user,
                     .address = address,
                     .cause = cause,
                     .level = code == "login_required" ? LogLevel::info : LogLevel::warning});
      }
      answer(std::move(response));
    };
  }

  /// Looks the user up for every request, so that a removal or a new password ends that user's sessions.
  Result<UserIdentity> authenticate(const Request& request) {
    if (context_.options.insecure) return UserIdentity{.administrator = true};
    const std::string_view token = session_token(request);
    if (const auto id = sessions_.use(token, std::chrono::steady_clock::now())) {
      auto user = context_.node.find_user(*id);
      if (user ? sessions_.has_password(token, user->password_version) : user.error() != errc::user_not_found)
        return user;
      sessions_.close(token);
    }
    return Error(errc::auth_required, "log in to use the dashboard");
  }

  /// `user` is null if nobody is logged in.
  Response session_response(const UserIdentity* user) const {
    Json reply;
    reply["insecure"] = context_.options.insecure;
    reply["user"] = user != nullptr ? Json(user->name) : Json();
    if (user != nullptr) {
      reply["administrator"] = user->administrator;
      reply["version"] = version();
    }
    return json_response(reply);
  }

  void start_login(Request request, const Json& arguments, Respond respond) {
    auto name = text_argument(arguments, "user");
    auto password = text_argument(arguments, "password");
    if (!name || !password) return respond(error_response(name ? password.error() : name.error()));
    respond = recording_refusal(request, *name, std::move(respond));
    const std::optional<LoginAttempt> attempt = admit_login(request, *name);
    if (!attempt) {
      Response refusal = error_response({errc::auth_busy, "too many failed logins; try again in a minute"});
      refusal.headers.emplace_back("Retry-After", std::to_string(LoginThrottle::window.count()));
      return respond(std::move(refusal));
    }
    auto check = [this, login = std::move(request), counted = *attempt, secret = std::move(*password)] {
      return log_in(login, counted, secret);
    };
    if (!logins_.post(std::move(check), std::move(respond))) refund_login(*attempt);
  }

  /// Known devices have a limit of their own, so that others at their address cannot lock them out.
  std::optional<LoginAttempt> admit_login(const Request& request, const std::string& name) {
    const auto now = std::chrono::steady_clock::now();
    const std::string& address = request.client_address;
    if (is_known_device(request, context_.node, name) && device_throttle_.admit(name, now))
      return LoginAttempt{name, address, true};
    if (!context_.logins->by_address.admit(address, now)) return std::nullopt;
    if (context_.logins->by_user_and_address.admit(LoginThrottle::key_of(address, name), now))
      return LoginAttempt{name, address, false};
    context_.logins->by_address.refund(address);
    return std::nullopt;
  }

  void refund_login(const LoginAttempt& attempt) {
    if (attempt.is_from_known_device) return device_throttle_.refund(attempt.user);
    context_.logins->by_address.refund(attempt.address);
    context_.logins->by_user_and_address.refund(LoginThrottle::key_of(attempt.address, attempt.user));
  }

  Response log_in(const Request& request, const LoginAttempt& attempt, std::string_view password) {
    if (request.stop.stop_requested()) return error_response(errc::cancelled);
    const auto user = context_.node.check_password(attempt.user, password);
    if (user.error() == errc::auth_failed)
      return error_response({errc::auth_failed, "the user name or password is wrong"});
    // Other errors count too: a peer that is behind answers a wrong password with no_quorum.
    if (!user) return error_response(user.error());
    refund_login(attempt);
    sessions_.close(session_token(request));
    const auto token = sessions_.open(user->id, std::chrono::steady_clock::now(), user->password_version);
    if (!token) return error_response(token.error());
    Response response = session_response(&*user);
    response.headers.emplace_back("Set-Cookie", session_cookie(request, *token));
    response.headers.emplace_back("Set-Cookie", device_cookie(request, *user));
    return response;
  }

  Response log_out(const Request& request) {
    sessions_.close(session_token(request));
    Response response = session_response(nullptr);
    response.headers.emplace_back("Set-Cookie", session_cookie(request, ""));
    return response;
  }

  const Context& context_;
  Sampler sampler_;
  Sessions sessions_;
  /// By user name.
  LoginThrottle device_throttle_;
  Backlog calls_;
  Backlog logins_;
};

}  // namespace
}  // namespace peerq::http::dashboard

std::unique_ptr<peerq::http::Handler> peerq::http::make_dashboard_handler(const Context& context) {
  return std::make_unique<dashboard::DashboardHandler>(context);
}
