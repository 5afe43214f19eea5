#pragma once
// The server's side of a call: a request for the core, and its outcome as an answer.
//
// What a client sent is not believed: payloads must be messages with the right checksum, receipts must be
// sealed for this client, numbers within their limits. What needs the log to be judged is the engine's.

#include <memory>

#include "node/request.hpp"
#include "peerq/port/calendar.hpp"
#include "peerq/port/codec.hpp"
#include "peerq/port/protocol.hpp"
#include "peerq/port/receipt.hpp"

namespace peerq::remote {

/// Of one client. **Ownership** what it refers to outlives it. **Thread** any.
struct CallContext {
  const port::Codec& codec;
  const port::Calendar& calendar;
  const port::ReceiptSealer& sealer;
  PrincipalId principal;
  /// By another peer. Receipts of the application in its process have no seal.
  bool is_forwarded = false;
};

/// Shares the frame's buffer. **Errors** what the caller is to be answered: invalid_argument, invalid_name,
/// invalid_receipt, message_invalid, batch_too_large, message_too_large.
Result<std::shared_ptr<node::Request>> request_of(const port::Call& call, const SharedBytes& frame,
                                                  SteadyTime now, const CallContext& context);

/// Takes the outcome out of a finished request.
port::Answer answer_of(node::Request& request, std::uint64_t number, const CallContext& context);

}  // namespace peerq::remote
