#include "call/replies.hpp"

#include <array>
#include <string_view>

#include "call/retries.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::node {
namespace {

struct StoredDetail {
  std::string_view stored;
  std::string_view shown;
};

/// The engine's error details that a caller can provoke, each with the text that the caller is shown. The API
/// refuses all other bad commands before they reach the engine.
constexpr std::array<StoredDetail, 5> stored_details{{
    {"a receipt is there twice", "the transaction deletes the same message twice"},
    {"only groups of a FIFO queue are parked; pause it",
     "only a group of a FIFO queue can be parked; pause the group instead"},
    {"a queue is not redriven to itself", "a queue cannot be redriven to itself; choose another target"},
    {"a redrive of this queue is under way; stop it first",
     "a redrive of this queue is already running; wait for it or stop it"},
    {"the session is another user's", "the session belongs to another user"},
}};

/// A stored detail names options without their marks.
std::string with_option_marks(std::string detail) {
  for (const std::string option :
       {"max_message_size", "max_messages", "max_bytes", "unique_key", "group_id", "deduplication_mode"}) {
    if (const std::size_t at = detail.find(option + ' '); at != std::string::npos)
      detail.replace(at, option.size(), '`' + option + '`');
  }
  return detail;
}

}  // namespace

Error explain_reply(errc code, const std::string& detail) {
  for (const auto& [stored, shown] : stored_details) {
    if (detail == stored) return {code, std::string(shown)};
  }
  if (detail.starts_with(engine::subscriber_error_prefix)) return {code, with_option_marks(detail)};
  if (detail.starts_with("delete "))
    return {code, "the transaction failed at " + detail + ": " + std::string(text_of(code))};
  if (code == errc::queue_full && !detail.empty())
    return {code, "the queue has no room for the messages: " + with_option_marks(detail)};
  if (code == errc::message_too_large && !detail.empty())
    return {code, "a message is too large: the queue's " + with_option_marks(detail)};
  if (code == errc::limit_exceeded && detail.ends_with(" schedules"))
    return engine::limit_reached(limits::schedules_max, "schedules");
  return {code, code == errc::invalid_argument ? with_option_marks(detail) : detail};
}

Error result_of_reply(const Request& request) {
  if (is_plain_success(request)) return {};
  const engine::Reply& reply = request.reply;
  // The caller has a handle, so the queue once existed. If the shard does not know it, it was deleted (S7).
  if (reply.code == errc::queue_not_found && request.scope == Scope::queue) return errc::queue_deleted;
  // The catalog refuses to remove a peer only if that peer is not a member. If this request is a retry, an
  // earlier attempt may have removed the peer, so the refusal counts as a success.
  if (reply.code == errc::invalid_argument && is_peer_removal(request) &&
      (request.condition.repeated || request.may_have_happened))
    return {};
  if (reply.code != errc::ok) return explain_reply(reply.code, reply.detail);
  // A request that reuses a sequence number of its session gets the stored reply of the first request with
  // that number. Check that the reply matches this request.
  if (reply.items.size() == items_of(request) && are_asked_for(request, reply.grants)) return {};
  if (request.in_order) return {errc::timeout, "a later send of this client reached the queue first"};
  return {errc::invalid_argument,
          "request " + std::to_string(request.origin.sequence) +
              " of this session was already used for a different call; use a new number"};
}

}  // namespace peerq::node
