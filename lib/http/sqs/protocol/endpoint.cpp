#include "http/sqs/protocol/endpoint.hpp"

#include <utility>

#include "http/encoding.hpp"
#include "http/sqs/protocol/json_input.hpp"
#include "http/sqs/protocol/limits.hpp"
#include "http/sqs/protocol/query_input.hpp"
#include "http/sqs/protocol/responses.hpp"
#include "http/sqs/protocol/signature.hpp"

namespace peerq::http::sqs::protocol {
namespace {

Protocol protocol_of(const Request& request) {
  const bool json = !request.header("x-amz-target").empty() ||
                    request.header("content-type").starts_with("application/x-amz-json");
  return json ? Protocol::json : Protocol::query;
}

/// Whether a web page may have caused the request. A browser sends `Sec-Fetch-Site` only to `https://` and
/// loopback addresses, and no `Origin` with an image's GET; such a request shows only in its user agent.
bool may_come_from_web_page(const Request& request) {
  if (!request.header("origin").empty()) return true;
  const std::string_view site = request.header("sec-fetch-site");
  if (!site.empty()) return site != "none";
  return request.header("user-agent").starts_with("Mozilla/");
}

Refusal read_json_request(const Request& request, const ActionShape*& action, nlohmann::json& input) {
  constexpr std::string_view prefix = "AmazonSQS.";
  const std::string_view target = request.header("x-amz-target");
  if (target.empty()) {
    return refuse(ErrorCode::missing_action,
                  {"The request needs a header such as X-Amz-Target: AmazonSQS.ListQueues."});
  }
  if (target.starts_with(prefix)) action = find_action(target.substr(prefix.size()));
  if (action == nullptr) return unknown_action(target);
  return read_json_input(action->input, request.body, input);
}

Refusal read_query_request(const Request& request, Form form, const ActionShape*& action,
                           nlohmann::json& input) {
  if (Refusal refusal = parse_form(request.body, form)) return refusal;
  const std::string* const name = find_parameter(form, "Action");
  if (name == nullptr) {
    return refuse(ErrorCode::missing_action,
                  {"The request needs an Action parameter or an X-Amz-Target header."});
  }
  action = find_action(*name);
  if (action == nullptr) return unknown_action(*name);
  return read_query_input(action->input, std::move(form), input);
}

/// Some clients post to the queue's URL instead of sending `QueueUrl`.
void fill_queue_url(const Request& request, const ActionShape& action, Call& call) {
  if (call.input.contains("QueueUrl") || action.input.find("QueueUrl") == nullptr) return;
  const std::string path = normalize_path(request.path);
  if (path != "/" && is_utf8(path)) call.input["QueueUrl"] = call.base_url + path;
}

class SqsEndpoint final : public Handler {
 public:
  SqsEndpoint(EndpointOptions options, std::unique_ptr<Actions> actions)
      : options_(std::move(options)), actions_(std::move(actions)) {
    while (options_.public_url.ends_with('/')) options_.public_url.pop_back();
  }

  void handle(Request request, Respond respond) override {
    const Protocol protocol = protocol_of(request);
    if (request.method != "POST" && request.method != "GET") {
      Response response =
          error_response(protocol, {ErrorCode::invalid_action, "The SQS API accepts only POST and GET."});
      response.status = 405;
      response.headers.emplace_back("Allow", "GET, POST");
      respond(std::move(response));
      return;
    }
    Call call;
    const ActionShape* action = nullptr;
    if (const Refusal refusal = read_call(request, protocol, action, call)) {
      respond(error_response(protocol, *refusal));
      return;
    }
    call.action = action->name;
    call.stop = std::move(request.stop);
    call.post = std::move(request.post);
    actions_->run(std::move(call), [protocol, action, send = std::move(respond)](Outcome outcome) mutable {
      Response response = outcome.error ? error_response(protocol, *outcome.error)
                                        : result_response(protocol, *action, outcome.output);
      response.undelivered = std::move(outcome.undelivered);
      send(std::move(response));
    });
  }

 private:
  /// The body is parsed only after the request has been authenticated.
  Refusal read_call(const Request& request, Protocol protocol, const ActionShape*& action, Call& call) {
    Form query;
    if (Refusal refusal = parse_form(request.query, query)) return refusal;
    if (Refusal refusal = authenticate(request, query, call)) return refusal;
    if (Refusal refusal = read_base_url(request, call)) return refusal;
    Refusal refusal = protocol == Protocol::json
                          ? read_json_request(request, action, call.input)
                          : read_query_request(request, std::move(query), action, call.input);
    if (refusal) return refusal;
    fill_queue_url(request, *action, call);
    return check_required(action->input, call.input);
  }

  /// Sets the call's user and region.
  Refusal authenticate(const Request& request, const Form& query, Call& call) {
    Signature signature;
    Refusal refusal = parse_signature(request, query, signature);
    call.region = signature.region.empty() ? "us-east-1" : signature.region;
    if (options_.insecure && !may_come_from_web_page(request)) {
      call.user = {.id = 0, .administrator = true};
      return {};
    }
    if (!refusal) refusal = verify(request, query, signature, call.user);
    if (refusal && options_.insecure && describe(refusal->code).sender_fault) {
      return refuse(
          ErrorCode::access_denied,
          {"A request from a browser needs a valid signature even in insecure mode. ", refusal->message});
    }
    return refusal;
  }

  Refusal verify(const Request& request, const Form& query, const Signature& signature, UserIdentity& user) {
    const auto now = std::chrono::floor<std::chrono::seconds>(options_.now());
    if (Refusal refusal = check_signature_time(signature, now)) return refusal;
    Result<AccessKeyOwner> key = options_.find_access_key(signature.key_id);
    if (!key && key.error().code != errc::auth_failed) {
      return refuse(ErrorCode::service_unavailable, {"This server cannot check access keys now; try again."});
    }
    if (!key) {
      return refuse(ErrorCode::invalid_client_token_id,
                    {"The access key id is not known to this server. Create a key with "
                     "`peerq user access-key add USER`, and check which credentials the AWS client uses."});
    }
    if (!verifier_.verify(request, query, signature, key->secret)) {
      return refuse(
          ErrorCode::signature_does_not_match,
          {"The signature does not match the request. Check the secret that `peerq user access-key add` "
           "printed, and that no proxy changes the Host header, the path or the body."});
    }
    user = std::move(key->user);
    return {};
  }

  Refusal read_base_url(const Request& request, Call& call) const {
    if (!options_.public_url.empty()) {
      call.base_url = options_.public_url;
      return {};
    }
    const std::string_view host = request.header("host");
    if (host.empty() || host.size() > max_host_length || !is_alphanumeric_or(host, "-._:[]")) {
      return refuse(ErrorCode::invalid_address,
                    {"The Host header ", excerpt(host), " is not a host name and port."});
    }
    call.base_url = concatenate({request.encrypted ? "https://" : "http://", host});
    return {};
  }

  EndpointOptions options_;
  SignatureVerifier verifier_;
  const std::unique_ptr<Actions> actions_;
};

}  // namespace

std::unique_ptr<Handler> make_endpoint(EndpointOptions options, std::unique_ptr<Actions> actions) {
  return std::make_unique<SqsEndpoint>(std::move(options), std::move(actions));
}

}  // namespace peerq::http::sqs::protocol
