#include "http/sqs/sqs_handler.hpp"

#include "http/sqs/actions/actions.hpp"
#include "http/sqs/protocol/endpoint.hpp"
#include "http/sqs/refusal_log.hpp"

namespace peerq::http {

std::unique_ptr<Handler> make_sqs_handler(const Context& context) {
  return sqs::protocol::make_endpoint(
      {.insecure = context.options.insecure,
       .public_url = context.options.public_url,
       .find_access_key = [&context](std::string_view id) { return context.node.find_access_key(id); },
       .on_refusal = [log = std::make_shared<sqs::RefusalLog>(context)](
                         const sqs::protocol::RefusedRequest& refused) { log->record(refused); }},
      sqs::make_actions(context));
}

}  // namespace peerq::http
