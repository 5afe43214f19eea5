#pragma once
// The 23 actions of SQS, carried out on a node's queues.

#include <memory>

#include "http/context.hpp"
#include "http/sqs/call.hpp"

namespace peerq::http::sqs {

std::unique_ptr<Actions> make_actions(const Context& context);

}  // namespace peerq::http::sqs
