#pragma once
// The server's side of a call: converts a wire message to a request, and the request's outcome to an answer.
//
// Client input is untrusted, so the conversion checks that:
// - each payload is a well-formed message with a correct checksum;
// - each receipt has a valid MAC (`seal` in the code) for this client;
// - each number is within its limits.
//
// Checks that depend on the state of a queue are left to the engine.

#include <memory>

#include "call/request.hpp"
#include "peerq/port/calendar.hpp"
#include "peerq/port/codec.hpp"
#include "peerq/port/protocol.hpp"
#include "peerq/port/receipt.hpp"

namespace peerq::remote {

/// The dependencies for converting one caller's calls. **Ownership** the referenced objects must outlive the
/// context. **Thread** any.
struct CallContext {
  const port::Codec& codec;
  const port::Calendar& calendar;
  const port::ReceiptSealer& sealer;
  PrincipalId principal;
  /// Whether another peer has forwarded the call. If the call comes from the application that embeds that
  /// peer, and not from a remote client, its receipts have no MAC to check.
  bool is_forwarded = false;
  /// Supplies the requests for settlements and for sends of a single message. May be null.
  node::RequestPool* request_pool = nullptr;
};

/// Checks a call and converts it to a request, which shares the frame's buffer. For a send whose payload
/// the server has kept (`RefusedPayload`), `frame` is empty. The request then shares the buffer of the
/// message, and copies its strings.
/// **Errors** to be sent to the caller: invalid_argument, invalid_name, invalid_receipt, message_invalid,
/// batch_too_large, message_too_large, timeout.
Result<std::shared_ptr<node::Request>> request_of(const port::Call& call, const SharedBytes& frame,
                                                  SteadyTime now, const CallContext& context);

/// An explanation may name leases that hold a message back. Adds the MAC of a receipt for the first such
/// lease. The MAC is valid only for `principal`.
void seal_explanation(node::QueryOf<node::ExplainMessage>& request, const port::ReceiptSealer& sealer,
                      PrincipalId principal);

/// Builds the answer to a finished request, and moves the result out of the request.
port::Answer answer_of(node::Request& request, std::uint64_t number, const CallContext& context);

}  // namespace peerq::remote
