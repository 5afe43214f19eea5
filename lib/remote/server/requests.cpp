#include "remote/server/requests.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "call/reply_queues.hpp"
#include "call/request_pool.hpp"
#include "call/retries.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/commands/topic_rules.hpp"
#include "peerq/engine/commands/validate.hpp"
#include "peerq/engine/commands/validate_users.hpp"
#include "remote/encodings.hpp"
#include "remote/query_codec.hpp"

namespace peerq::remote {

namespace {

using node::Kind;
using node::Request;
using node::RequestPointer;

Error invalid(std::string detail) { return {errc::invalid_argument, std::move(detail)}; }

Error check_count(std::size_t count, std::string_view what) {
  if (count >= 1 && count <= limits::batch_max) return {};
  return {count == 0 ? errc::invalid_argument : errc::batch_too_large,
          "the batch has " + std::to_string(count) + " " + std::string(what) + "; it must have 1 to " +
              std::to_string(limits::batch_max)};
}

Error out_of_range(const char* field, auto value, int min, auto max) {
  return invalid(fmt::format("{} is {}; it must be between {} and {}", field, value, min, max));
}

/// Returns the size that counts against a queue's limits. Normally this is the size of the body and the
/// attributes. The rest of the encoded message counts only as far as it exceeds a fixed allowance. If it
/// never counted, a client could bypass the limits by hiding data there.
std::uint32_t counted_size(const SharedBytes& message, const port::MessageView& view) {
  constexpr std::size_t rest_max = 512;
  constexpr std::size_t rest_of_attribute_max = 32;
  const std::size_t visible = port::counted_size(port::MessageParts{
      .body = view.body, .attributes = view.attributes, .reply_to = {}, .correlation_id = {}});
  const std::size_t rest = rest_max + rest_of_attribute_max * view.attributes.size();
  return static_cast<std::uint32_t>(std::max(visible, message.size() - std::min(message.size(), rest)));
}

/// Checks how long a sender wants to wait for the outcome of its message. The client must state a duration,
/// encoded as a negative `outcome_until`. An absolute time is refused, because the client's wall clock may
/// differ from the server's.
Error check_wait(WallTime outcome_until) {
  if (outcome_until.ms <= 0 && outcome_until.ms >= -limits::request_timeout_max.count()) return {};
  return invalid("the timeout of a request must be at most " +
                 std::to_string(limits::request_timeout_max.count()) + " ms");
}

/// Returns whether another peer makes the call on its own behalf, and not for a user.
bool is_from_node(const CallContext& context) {
  return context.is_forwarded && context.principal == PrincipalId();
}

/// Converts a command to a request, if the caller may send that command. A command needs its own overload of
/// `of` only if it has checks or a request type of its own.
class RequestMaker {
 public:
  RequestMaker(const port::Call& call, const SharedBytes& frame, SteadyTime now, const CallContext& context)
      : call_(call), frame_(frame), now_(now), context_(context) {}

  Result<RequestPointer> make(const engine::Command& command) {
    auto request = std::visit([this](const auto& body) { return admit(body); }, command.body);
    if (request == nullptr || error_.code != errc::ok) return refused();
    request->origin = command.origin;
    return request;
  }

 private:
  /// Returns null if the caller may not send the command.
  template <class Command>
  RequestPointer admit([[maybe_unused]] const Command& command) {
    if constexpr (Command::traits.callers == engine::Callers::clients) {
      return of(command);
    } else if constexpr (Command::traits.callers == engine::Callers::peers) {
      return is_from_node(context_) ? node::make_routed_command(command) : nullptr;
    } else {
      return nullptr;
    }
  }

  Error refused() {
    return error_.code == errc::ok ? invalid("clients may not send this command") : std::move(error_);
  }

  void require(Error error) {
    if (error.code != errc::ok && error_.code == errc::ok) error_ = std::move(error);
  }

  RequestPointer of(const engine::Send& command) {
    const bool is_pooled = context_.request_pool != nullptr && command.items.size() == 1;
    auto request = is_pooled ? context_.request_pool->take_detached<node::SendRequest>()
                             : std::make_shared<node::SendRequest>();
    request->queue = command.queue;
    request->atomic = command.atomic;
    take(command.items, *request, true);
    require(check_count(command.items.size(), "messages"));
    if (error_.code == errc::ok) request->calls = coalesced_calls(call_, command.items.size());
    return request;
  }

  /// Makes `to` own everything that the item points to. This is needed for a call without a frame, because
  /// the item's views are then valid only until `request_of` returns.
  static void adopt(engine::SendItem& item, node::Outgoing& to) {
    to.payloads.push_back(item.own != nullptr ? *item.own : SharedBytes::copy(item.payload));
    item.payload = to.payloads.back().bytes();
    item.group_id = to.names.keep(as_text(item.group_id));
    item.deduplication_id = to.names.keep(as_text(item.deduplication_id));
    item.unique_key = to.names.keep(as_text(item.unique_key));
    item.past = to.names.keep(as_text(item.past));
  }

  /// Checks the items and adds them to `to`. If the call has a frame, the items keep pointing into it.
  ///
  /// An item's `past` is the history of an imported message, and is cleared unless `may_have_pasts` is true.
  /// Pass true only for an `engine::Send`, because the node does not validate `past` in any other command.
  void take(std::span<const engine::SendItem> items, node::Outgoing& to, bool may_have_pasts = false) {
    if (items.size() > limits::send_entries_max) return;
    to.items.assign(items.begin(), items.end());
    to.payloads.reserve(items.size());
    for (auto& item : to.items) {
      if (frame_.empty()) {
        adopt(item, to);
      } else {
        to.payloads.push_back(frame_.slice(item.payload));
        const auto view = context_.codec.read_message(to.payloads.back());
        if (!view) return require(view.error());
        item.counted_bytes = counted_size(to.payloads.back(), *view);
      }
      const SharedBytes& own = to.payloads.back();
      item.own = &own;
      if (!context_.is_forwarded) item.duplicate_of = {};
      if (!may_have_pasts) item.past = {};
      item.subject = item.content_id = {};  // The node's admission derives these two from the payload.
      item.restarts_window = false;
      to.payload_bytes += own.size() + item.past.size();
      require(check_wait(item.outcome_until));
    }
  }

  RequestPointer of(const engine::Receive& command) {
    auto request = std::make_shared<node::ReceiveRequest>();
    request->queue = command.queue;
    request->erase = command.erase;
    request->is_first_try = call_.is_first_try;
    request->bind_to_session = command.bind_to_session;
    request->is_for_window = command.is_for_window;
    // Prefix the attempt id with the user's id, so that the ids of different users cannot collide. If the
    // call was forwarded, the forwarding peer has already done that.
    const PrincipalId scope = context_.is_forwarded ? PrincipalId() : context_.principal;
    request->attempt_id = node::scoped_attempt_id(scope, as_text(command.attempt_id));
    require(take_bounds(command, *request));
    const std::size_t size_max =
        context_.is_forwarded ? limits::owned_attempt_id_size_max : limits::attempt_id_size_max;
    if (command.attempt_id.size() > size_max)
      require(out_of_range("the length of `attempt_id`", command.attempt_id.size(), 0, size_max));
    return request;
  }

  RequestPointer of(const engine::ReceiveSeveral& command) {
    auto request = std::make_shared<node::ReceiveRequest>();
    request->several.assign(command.queues.begin(), command.queues.end());
    request->bind_to_session = command.bind_to_session;
    require(take_bounds(command, *request));
    if (command.queues.empty() || command.queues.size() > limits::receive_queues_max)
      require(out_of_range("the number of queues", command.queues.size(), 1, limits::receive_queues_max));
    if (!command.queues.empty()) request->queue = command.queues.front().queue;
    return request;
  }

  template <class Command>
  Error take_bounds(const Command& command, node::ReceiveRequest& to) const {
    to.max_messages = command.max_messages;
    to.max_bytes = command.max_bytes;
    to.visibility_ms = command.visibility_ms;
    to.wait_until =
        now_ + Milliseconds(std::clamp<std::int64_t>(call_.wait_ms, 0, limits::expiry_max.count()));
    if (to.max_messages < 1 || to.max_messages > limits::receive_messages_max)
      return out_of_range("`max_messages`", to.max_messages, 1, limits::receive_messages_max);
    if (to.max_bytes < 1 || to.max_bytes > limits::receive_bytes_max)
      return out_of_range("`max_bytes`", to.max_bytes, 1, limits::receive_bytes_max);
    if (to.visibility_ms < 0 || to.visibility_ms > limits::visibility_timeout_max.count())
      return out_of_range("`visibility_timeout` in ms", to.visibility_ms, 0,
                          limits::visibility_timeout_max.count());
    return {};
  }

  RequestPointer of(const engine::Settle& command) {
    const bool is_pooled = context_.request_pool != nullptr;
    auto request = is_pooled ? context_.request_pool->take_detached<node::SettleRequest>()
                             : std::make_shared<node::SettleRequest>();
    request->queue = command.queue;
    request->verb = command.verb;
    require(check_count(command.items.size(), "receipts"));
    if (error_.code != errc::ok) return request;
    request->calls = coalesced_calls(call_, command.items.size());
    take(command.queue, command.items, request->items, request->epochs, request->seals);
    for (auto& item : request->items) take_result(item, request->results);
    return request;
  }

  void take(QueueId queue, std::span<const engine::SettleItem> from, std::vector<engine::SettleItem>& items,
            std::vector<std::uint32_t>& epochs, std::vector<std::uint64_t>& seals) {
    // A receipt's MAC is computed from the queue's id. A call to one part of a spread queue has the part's id
    // instead, so the MAC cannot be checked here. The peer that forwarded the call has already checked it.
    const bool is_for_part = engine::is_spread(call_.shard) || call_.generation != 0;
    const bool is_sealed = !context_.is_forwarded || (context_.principal != PrincipalId() && !is_for_part);
    items.assign(from.begin(), from.end());
    for (auto& item : items) {
      if (next_proof_ == call_.proofs.size()) return require(errc::invalid_receipt);
      const port::LeaseProof& proof = call_.proofs[next_proof_++];
      const port::ReceiptParts parts{
          .queue = queue, .lease = item.lease, .epoch = proof.epoch, .principal = context_.principal};
      if (is_sealed && context_.sealer.seal_of(parts) != proof.seal && !PEERQ_PLANTED(receipt_unsealed))
        return require(errc::invalid_receipt);
      if (item.reason.size() > limits::reason_size_max)
        item.reason = item.reason.first(limits::reason_size_max);
      epochs.push_back(proof.epoch);
      seals.push_back(proof.seal);
    }
  }

  void take_result(engine::SettleItem& item, std::vector<SharedBytes>& results) {
    if (item.result.empty()) return;
    const SharedBytes& result = results.emplace_back(frame_.slice(item.result));
    item.result = result.bytes();
    const auto view = context_.codec.read_message(result);
    if (!view) return require(view.error());
    if (counted_size(result, *view) > limits::max_message_size_max) require(errc::message_too_large);
  }

  RequestPointer of(const engine::Transact& command) {
    auto request = std::make_shared<node::TransactRequest>();
    request->waits_for_room = call_.wait_ms == transaction_waits;
    require(check_count(command.parts.size(), "queues"));
    if (error_.code != errc::ok) return request;
    std::size_t count = 0;
    for (const auto& part : command.parts) {
      // A waiting transaction has only one position among the blocked senders of each queue, so it must not
      // name a queue twice.
      if (request->waits_for_room &&
          std::ranges::contains(request->parts, part.queue, &node::TransactRequest::Part::queue))
        require(invalid("a transaction that waits for room has two parts for one queue"));
      node::TransactRequest::Part& to = request->parts.emplace_back();
      to.queue = part.queue;
      take(part.queue, part.erases, to.erases, to.epochs, to.seals);
      for (auto& item : to.erases) take_result(item, to.results);
      take(part.sends, to.sends);
      count += part.erases.size() + part.sends.size();
      request->queue = part.queue;
    }
    require(check_count(count, "deletes and sends"));
    return request;
  }

  /// Returns null if a check has failed.
  RequestPointer accept(engine::CommandBody command) const {
    return error_.code == errc::ok ? node::make_command(std::move(command)) : nullptr;
  }

  RequestPointer of(engine::Kick command) {
    command.max_messages = std::min<std::uint32_t>(command.max_messages, limits::page_max);
    if (!command.ids.empty()) require(check_count(command.ids.size(), "message ids"));
    return accept(command);
  }
  RequestPointer of(const engine::CancelByKey& command) {
    require(command.check());
    return accept(command);
  }
  RequestPointer of(const engine::ChangeGroup& command) {
    if (command.group_id.empty() || command.group_id.size() > limits::group_id_size_max)
      require(
          out_of_range("the length of `group_id`", command.group_id.size(), 1, limits::group_id_size_max));
    return accept(command);
  }

  RequestPointer of(const engine::StartRedrive& command) {
    if (!command.source.empty()) require(engine::validate_name(command.source));
    return accept(command);
  }

  RequestPointer of(engine::ResolveDeadLetters command) {
    require(check_count(command.ids.size(), "message ids"));
    require(check_count(command.sequences.size(), "sequences"));
    command.description = command.description.substr(0, limits::filter_description_size_max);
    return accept(command);
  }

  RequestPointer of(engine::PutSchedule command) {
    node::Outgoing message;
    take(std::span(&command.item, 1), message);
    command.item = message.items.front();
    // Clear the fields that only the leader may set when it proposes the command.
    command.anchor = {};
    command.runs_ms = {};
    command.elsewhere = 0;
    require(engine::validate_name(command.name));
    const auto known = context_.calendar.check_schedule(command.specification, command.zone);
    if (!known) require(known.error());
    return accept(command);
  }
  RequestPointer of(const engine::RemoveSchedule& command) {
    require(engine::validate_name(command.name));
    return accept(command);
  }

  RequestPointer of(const engine::OpenSession& command) {
    auto request = session(command.session, node::SessionRequest::Verb::open);
    request->idle_ms = command.idle_ms;
    return request;
  }
  RequestPointer of(const engine::CloseSession& command) {
    return session(command.session, node::SessionRequest::Verb::close);
  }
  /// A `Tick` with the sequence number 0 keeps the caller's session alive. Any other `Tick` is refused.
  RequestPointer of(const engine::Tick&) {
    const auto& origin = std::get<engine::Command>(call_.body).origin;
    return origin.sequence == 0 ? session(origin.session, node::SessionRequest::Verb::keep) : nullptr;
  }
  std::shared_ptr<node::SessionRequest> session(SessionId id, node::SessionRequest::Verb verb) {
    auto request = std::make_shared<node::SessionRequest>();
    request->session = id;
    request->verb = verb;
    if (id.value == 0) require(invalid("a session id must not be 0"));
    return request;
  }

  RequestPointer of(const engine::AddAccessKey& command) {
    require(engine::validate(command));
    return accept(command);
  }

  /// Clients may not use the verbs that are reserved for peers.
  RequestPointer of(const engine::ChangeMembers& command) {
    const bool is_claim = command.verb == engine::MemberVerb::claim;
    if (command.verb == engine::MemberVerb::begin || (is_claim && !context_.is_forwarded)) return nullptr;
    return accept(command);
  }

  RequestPointer of(const engine::ChangeShards& command) {
    const bool is_for_clients =
        command.verb == engine::ShardVerb::configure || command.verb == engine::ShardVerb::recover;
    return is_for_clients || is_from_node(context_) ? accept(command) : nullptr;
  }

  RequestPointer of(const engine::CreateSubscribedTopic& command) {
    require(engine::validate_subscribed_topic(command));
    return accept(command);
  }

  RequestPointer of(const engine::SpreadQueue& command) {
    require(engine::validate_name(command.name));
    return accept(command);
  }

  template <class Command>
  RequestPointer of(const Command& command) {
    static_assert(!Command::traits.has_own_request, "an overload must make the command's request");
    if constexpr (Command::traits.scope == node::Scope::catalog) {
      const std::string_view name = command.name;
      require(node::is_reply_queue(name) ? engine::validate_any_name(name) : engine::validate_name(name));
    }
    if constexpr (requires { command.ids; }) require(check_count(command.ids.size(), "message ids"));
    if constexpr (requires { command.subscriber; }) require(engine::validate_name(command.subscriber));
    if constexpr (requires { command.filter; }) require(engine::validate_filter(command.filter));
    if constexpr (requires { command.options; }) require(engine::validate(command.options));
    return accept(command);
  }

  const port::Call& call_;
  const SharedBytes& frame_;
  const SteadyTime now_;
  const CallContext& context_;
  std::size_t next_proof_ = 0;
  Error error_;
};

Result<RequestPointer> query_request_of(const port::Call& call, const CallContext& context) {
  auto query = decode_query(call);
  if (query == nullptr || (query->traits.callers == engine::Callers::peers && !is_from_node(context)))
    return invalid("clients may not send this query");
  return RequestPointer(std::move(query));
}

void put_grants(const node::ReceiveRequest& request, const CallContext& context, port::Answer& answer) {
  const auto& grants = answer.reply.grants;
  answer.proofs.reserve(grants.size());
  for (std::size_t i = 0; i < grants.size(); ++i) {
    const std::uint32_t epoch = request.epoch_of(i);
    const port::ReceiptParts parts{
        .queue = grants[i].queue, .lease = grants[i].lease, .epoch = epoch, .principal = context.principal};
    answer.proofs.push_back({epoch, context.sealer.seal_of(parts)});
  }
}

}  // namespace

void seal_explanation(node::QueryOf<node::ExplainMessage>& request, const port::ReceiptSealer& sealer,
                      PrincipalId principal) {
  const std::uint32_t epoch = std::exchange(request.result.proof, {}).epoch;
  const auto names_lease = [](const engine::Hold& hold) { return hold.lease.attempt != 0; };
  const auto& holds = request.result.explanation.holds;
  const auto hold = std::find_if(holds.begin(), holds.end(), names_lease);
  if (hold == holds.end()) return;
  const port::ReceiptParts parts{
      .queue = request.queue, .lease = hold->lease, .epoch = epoch, .principal = principal};
  request.result.proof = {epoch, sealer.seal_of(parts)};
}

Result<RequestPointer> request_of(const port::Call& call, const SharedBytes& frame, SteadyTime now,
                                  const CallContext& context) {
  const bool names_spread = engine::is_spread(call.shard);
  if (names_spread && !context.is_forwarded)
    return invalid(fmt::format("shard {} does not exist", call.shard.value));
  Result<RequestPointer> made = errc::invalid_argument;
  if (const auto* command = std::get_if<engine::Command>(&call.body)) {
    made = RequestMaker(call, frame, now, context).make(*command);
  } else {
    made = query_request_of(call, context);
  }
  if (!made) return made;
  Request& request = **made;
  if (call.shard == catalog_shard && !node::is_for_node(request))
    return invalid("a queue operation was sent to the catalog shard");
  if (!names_spread && call.shard > data_shard && node::involves_spread(request))
    return invalid(fmt::format("shard {} does not exist", call.shard.value));
  // A query that may wait does not keep its frame. It has copied what it needs, and the frame would keep a
  // whole receive buffer in memory.
  if (!frame.empty() && !node::is_waiting_query(request)) request.source = frame;
  // Mark a forwarded request, so that it is not forwarded a second time. The exception is a request that
  // opens, keeps or closes a session, and arrives for a spread shard. The forwarding peer has sent it to that
  // shard's leader along with its other calls. But sessions are stored in the main store (the root), whose
  // leader may be another peer. Such a request may therefore need a second hop, and is left unmarked.
  const bool is_for_root = names_spread && request.kind == Kind::session;
  request.is_forwarded = context.is_forwarded && !is_for_root;
  request.shard = node::is_for_node(request) ? catalog_shard : is_for_root ? data_shard : call.shard;
  if (node::has_change_id(request) && request.origin.session == SessionId())
    request.condition.change_id = std::exchange(request.origin.sequence, 0);
  request.condition.repeated = call.repeated && node::is_marked_when_repeated(request);
  if (request.scope == node::Scope::users)
    request.condition.is_unchecked = call.wait_ms == user_change_unchecked;
  if (call.first_sent_at > SteadyTime()) request.condition.first_sent_at = std::min(call.first_sent_at, now);
  request.in_order = call.in_order && request.kind == Kind::send && request.origin.session.value != 0;
  request.origin.principal = context.principal;
  request.generation = context.is_forwarded ? call.generation : 0;
  request.may_relay = context.is_forwarded && call.may_relay;
  if (call.timeout_ms > 0)
    request.deadline =
        now + Milliseconds(std::min<std::int64_t>(call.timeout_ms, limits::expiry_max.count()));
  if (call.deadline == SteadyTime()) return made;
  // The call may have waited in a socket while this process was frozen or the network was down. If the
  // deadline has passed, the caller has given up and may have made later calls. Refuse the call, so that it
  // does not take effect after those later calls (S61).
  if (call.deadline <= now) return Error(errc::timeout, "the call reached the server after its deadline");
  request.deadline = std::min(request.deadline, call.deadline);
  return made;
}

port::Answer answer_of(Request& request, std::uint64_t number, const CallContext& context) {
  port::Answer answer;
  auto* const query = request.as<node::QueryRequest>();
  answer.number = number;
  answer.error = std::move(request.error);
  // Leave out the reply of a failed receive. The node may still be writing that reply, and the reply may list
  // messages whose bodies were never read.
  if (request.kind != Kind::receive || answer.error.code == errc::ok) answer.reply = std::move(request.reply);
  answer.stamped_at = request.stamped_at;
  answer.stamped_lease = request.stamped_lease;
  answer.is_shard_down = request.is_shard_down && (request.kind == Kind::command || query != nullptr);
  if (const auto* send = request.as<node::SendRequest>()) {
    if (answer.error == errc::no_quorum) answer.parts_to_avoid = send->parts_to_avoid;
    if (answer.error == errc::ok) answer.parts_to_avoid = send->parts_to_pass;
  }
  encode_result(request, answer);
  if (answer.error.code != errc::ok) return answer;
  if (auto* explain = request.as<node::QueryOf<node::ExplainMessage>>())
    seal_explanation(*explain, context.sealer, context.principal);
  if (query != nullptr) {
    encode_query_result(*query, answer);
  } else if (const auto* receive = request.as<node::ReceiveRequest>()) {
    put_grants(*receive, context, answer);
  } else if (request.scope == node::Scope::catalog && answer.reply.config) {
    answer.configs = {*answer.reply.config};
  }
  return answer;
}

}  // namespace peerq::remote
