#include "http/sqs/protocol/endpoint.hpp"

#include <optional>
#include <utility>

#include "http/encoding.hpp"
#include "http/public_path.hpp"
#include "http/sqs/protocol/json_input.hpp"
#include "http/sqs/protocol/limits.hpp"
#include "http/sqs/protocol/query_input.hpp"
#include "http/sqs/protocol/responses.hpp"
#include "http/sqs/protocol/signature.hpp"

namespace peerq::http::sqs::protocol {
namespace {

/// A client that lists other types as well, as many HTTP libraries do by default, gets XML.
Protocol query_protocol_of(const Request& request) {
  return request.header("accept") == "application/json" ? Protocol::query_as_json : Protocol::query;
}

/// Some clients send `X-Amz-Target` with a form, and curl labels any body a form unless it is told otherwise.
/// Until the body begins, the label is believed.
Protocol protocol_of(const Request& request, bool has_whole_body = true) {
  const std::string_view type = request.header("content-type");
  if (type.starts_with("application/x-amz-json")) return Protocol::json;
  if (request.header("x-amz-target").empty()) return query_protocol_of(request);
  const std::size_t start = request.body.find_first_not_of(" \t\r\n");
  const bool may_be_form = start != std::string::npos ? request.body[start] != '{' : !has_whole_body;
  const bool is_form = type.starts_with("application/x-www-form-urlencoded") && may_be_form;
  return is_form ? query_protocol_of(request) : Protocol::json;
}

/// Whether a web page may have caused the request. A browser sends `Sec-Fetch-Site` only to `https://` and
/// loopback addresses, and no `Origin` with an image's GET or a script's GET to its own origin; such a
/// request shows only in its user agent. Celery claims to be Mozilla too, but sends signed POSTs, to which a
/// browser would add `Origin`. Even `Sec-Fetch-Site: none` proves nothing, because it survives a redirect by
/// a site that the user has opened from the address bar.
bool may_come_from_web_page(const Request& request) {
  if (!request.header("origin").empty() || !request.header("sec-fetch-site").empty()) return true;
  if (request.header("sec-fetch-mode") == "navigate") return true;
  const bool is_signed_post =
      request.method == "POST" && request.header("authorization").starts_with("AWS4-");
  return request.header("user-agent").starts_with("Mozilla/") && !is_signed_post;
}

/// Whether the path has the form `/ACCOUNT/QUEUE`.
bool is_queue_path(std::string_view path) {
  (void)take_until(path, '/');
  const std::string_view account = take_until(path, '/');
  return account.size() == 12 && os::parse_integer<std::uint64_t>(account) && !path.empty();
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

Refusal read_query_request(const Request& request, std::string_view path, Form form,
                           const ActionShape*& action, nlohmann::json& input) {
  if (Refusal refusal = parse_form(request.body, form)) return refusal;
  const std::string* const name = find_parameter(form, "Action");
  if (name == nullptr) {
    return refuse(is_queue_path(path) ? ErrorCode::unknown_operation : ErrorCode::missing_action,
                  {"The request needs an Action parameter or an X-Amz-Target header."});
  }
  action = find_action(*name);
  if (action == nullptr) return unknown_action(*name);
  if ((*name == "CreateQueue" || *name == "ListQueues") && is_queue_path(path))
    return refuse(ErrorCode::invalid_action, {*name, " must be sent to the endpoint, not to a queue's URL."});
  return read_query_input(action->input, std::move(form), input);
}

/// Some clients post to the queue's URL instead of sending `QueueUrl`.
void fill_queue_url(const std::string& path, const ActionShape& action, Call& call) {
  if (call.input.contains("QueueUrl") || action.input.find("QueueUrl") == nullptr) return;
  if (path != "/" && is_utf8(path)) call.input["QueueUrl"] = call.base_url + path;
}

/// Returns the last segment of the call's queue URL, or else its queue name.
std::string queue_of_call(const Call& call) {
  for (const char* parameter : {"QueueUrl", "QueueName"}) {
    const auto found = call.input.find(parameter);
    if (found == call.input.end()) continue;
    const auto& text = found->get_ref<const std::string&>();
    return text.substr(text.rfind('/') + 1, limits::queue_name_size_max);
  }
  return {};
}

/// Refuses a request for another AWS service, whose clients are often given the same endpoint.
Refusal check_service(const Request& request, std::string_view service) {
  if (service.empty() || service == "sqs" || service == "sts") return {};
  if (request.header("x-amz-target").starts_with("AmazonSQS.")) return {};
  std::string name(service.substr(0, max_region_length));
  for (char& c : name) {
    if (c >= 'a' && c <= 'z') c -= 'a' - 'A';
  }
  return refuse(ErrorCode::invalid_action,
                {"The request is signed for the service ", excerpt(service), ", but there is no ", name,
                 " here. This server offers only SQS."});
}

/// What a request's headers say about its sender. It is unproven until the signature is verified, which needs
/// the body.
struct Claim {
  Form query;
  Signature signature;
  /// Absent if the request needs no signature.
  std::optional<AccessKeyOwner> key;
};

class SqsEndpoint final : public Handler {
 public:
  SqsEndpoint(EndpointOptions options, std::unique_ptr<Actions> actions)
      : options_(std::move(options)), actions_(std::move(actions)) {
    while (options_.public_url.ends_with('/')) options_.public_url.pop_back();
  }

  Screening screen(const Request& head) override {
    Claim claim;
    const Refusal refusal = read_claim(head, claim);
    if (!refusal) return {};
    return {.refusal =
                refusal_response(protocol_of(head, false), {.address = head.client_address}, *refusal)};
  }

  void handle(Request request, Respond respond) override {
    const Protocol protocol = protocol_of(request);
    RequestSummary summary{.address = request.client_address};
    if (request.method != "POST" && request.method != "GET") {
      const SqsError error{ErrorCode::invalid_action, "The SQS API accepts only POST and GET."};
      Response response = refusal_response(protocol, summary, error);
      response.status = 405;
      response.headers.emplace_back("Allow", "GET, POST");
      respond(std::move(response));
      return;
    }
    Call call;
    const ActionShape* action = nullptr;
    Claim claim;
    Refusal refusal = read_claim(request, claim);
    if (claim.key) summary.user = claim.key->user.name;
    if (!refusal) refusal = read_call(request, protocol, claim, action, call);
    if (action != nullptr) summary.action = action->name;
    if (refusal) return respond(refusal_response(protocol, summary, *refusal));
    summary.queue = queue_of_call(call);
    call.action = action->name;
    call.trace_header = request.header("x-amzn-trace-id");
    call.stop = std::move(request.stop);
    call.post = std::move(request.post);
    actions_->run(std::move(call), [this, protocol, action, known = std::move(summary),
                                    send = std::move(respond)](Outcome outcome) mutable {
      if (!outcome.error) report_failed_entries(known, outcome.output);
      Response response = outcome.error ? refusal_response(protocol, known, *outcome.error)
                                        : result_response(protocol, *action, outcome.output);
      response.undelivered = std::move(outcome.undelivered);
      send(std::move(response));
    });
  }

 private:
  Response refusal_response(Protocol protocol, const RequestSummary& request, const SqsError& error) const {
    const ErrorDescription description = describe(error.code);
    options_.on_refusal({request, description.query_code, error.message, description.status});
    return error_response(protocol, error);
  }

  void report_failed_entries(const RequestSummary& request, const nlohmann::json& output) const {
    const auto failed = output.find("Failed");
    if (failed == output.end()) return;
    for (const nlohmann::json& entry : *failed)
      options_.on_refusal({request, entry.value("Code", ""), entry.value("Message", ""), 200, true});
  }

  /// The body is parsed only after the request has been authenticated.
  Refusal read_call(const Request& request, Protocol protocol, Claim& claim, const ActionShape*& action,
                    Call& call) {
    if (Refusal refusal = authenticate(request, claim, call)) return refusal;
    const bool is_only_for_sts = claim.key && claim.signature.service == "sts";
    if (Refusal refusal = read_base_url(request, call)) return refusal;
    const std::string path =
        normalize_path(without_prefix(request.path, public_path_of(options_.public_url)));
    // An insecure server runs an SQS action whatever its signature says, so this only explains an unknown
    // one.
    Refusal other_service = check_service(request, claim.signature.service);
    Refusal refusal = protocol == Protocol::json
                          ? read_json_request(request, action, call.input)
                          : read_query_request(request, path, std::move(claim.query), action, call.input);
    if (action == nullptr && other_service) return other_service;
    if (refusal) return refusal;
    if (is_only_for_sts && !action->is_of_sts) {
      return refuse(ErrorCode::signature_does_not_match,
                    {"The credential is scoped to the service 'sts'; it must be 'sqs'."});
    }
    fill_queue_url(path, *action, call);
    return check_required(action->input, call.input);
  }

  /// Makes the checks that need no body.
  Refusal read_claim(const Request& request, Claim& claim) const {
    if (Refusal refusal = parse_form(request.query, claim.query)) return refusal;
    Refusal refusal = parse_signature(request, claim.query, claim.signature);
    if (options_.insecure && !may_come_from_web_page(request)) return {};
    if (Refusal other = check_service(request, claim.signature.service)) refusal = std::move(other);
    if (!refusal) refusal = find_key(claim);
    if (refusal) return authentication_error(*refusal);
    return {};
  }

  /// An insecure server checks only the requests of browsers, and says so.
  SqsError authentication_error(const SqsError& error) const {
    if (!options_.insecure || !describe(error.code).sender_fault) return error;
    return refuse(
        ErrorCode::access_denied,
        {"A request from a browser needs a valid signature even in insecure mode. ", error.message});
  }

  Refusal find_key(Claim& claim) const {
    const Signature& signature = claim.signature;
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
    claim.key = std::move(*key);
    return {};
  }

  /// Sets the call's user and region.
  Refusal authenticate(const Request& request, const Claim& claim, Call& call) {
    call.region = claim.signature.region.empty() ? "us-east-1" : claim.signature.region;
    if (!claim.key) {
      PEERQ_ASSERT(options_.insecure);
      call.user = {.id = 0, .administrator = true};
      return {};
    }
    if (!verifier_.verify(request, claim.query, claim.signature, claim.key->secret)) {
      return authentication_error(refuse(
          ErrorCode::signature_does_not_match,
          {"The signature does not match the request. Check the secret that `peerq user access-key add` "
           "printed, and that no proxy changes the Host header, the path or the body."}));
    }
    call.user = claim.key->user;
    call.key = {.id = std::string(claim.signature.key_id), .secret = claim.key->secret};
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
