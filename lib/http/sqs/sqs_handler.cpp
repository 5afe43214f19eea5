#include "http/sqs/sqs_handler.hpp"

#include "http/sqs/actions/actions.hpp"
#include "http/sqs/protocol/endpoint.hpp"

namespace peerq::http {

namespace {

void record_sqs_refusal(const Context& context, const sqs::protocol::RefusedRequest& refused) {
  const sqs::protocol::RequestSummary& request = refused.request;
  std::string what = refused.is_entry ? "an entry of " : "";
  what += request.action.empty() ? "a request" : request.action;
  if (!request.queue.empty()) what.append(" on queue \"").append(request.queue).append("\"");
  const bool is_serious = refused.status >= 500 || refused.status == 403;
  log_refusal(*context.sqs_refusals, context.node,
              {.protocol = "SQS",
               .code = refused.code,
               .what = what,
               .user = request.user,
               .address = request.address,
               .cause = refused.message,
               .level = is_serious ? LogLevel::warning : LogLevel::info});
}

}  // namespace

std::unique_ptr<Handler> make_sqs_handler(const Context& context) {
  return sqs::protocol::make_endpoint(
      {.insecure = context.options.insecure,
       .public_url = context.options.public_url,
       .find_access_key = [&context](std::string_view id) { return context.node.find_access_key(id); },
       .on_refusal =
           [&context](const sqs::protocol::RefusedRequest& refused) {
             record_sqs_refusal(context, refused);
           }},
      sqs::make_actions(context));
}

}  // namespace peerq::http
