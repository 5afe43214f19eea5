#include "http/sqs/actions/actions.hpp"

#include <fmt/format.h>

#include <array>

#include "http/sqs/actions/management.hpp"
#include "http/sqs/actions/message_call.hpp"
#include "http/sqs/actions/parameters.hpp"
#include "http/sqs/actions/quorum_gate.hpp"

namespace peerq::http::sqs {

namespace {

struct MessageAction {
  std::string_view name;
  void (*run)(const MessageCallPointer&);
};

constexpr std::array<MessageAction, 7> message_actions{{
    {"SendMessage", send_messages},
    {"SendMessageBatch", send_messages},
    {"ReceiveMessage", receive_messages},
    {"DeleteMessage", delete_messages},
    {"DeleteMessageBatch", delete_messages},
    {"ChangeMessageVisibility", change_visibility},
    {"ChangeMessageVisibilityBatch", change_visibility},
}};

struct ManagementAction {
  std::string_view name;
  nlohmann::json (*run)(ManagementCall&);
};

constexpr std::array<ManagementAction, 16> management_actions{{
    {"CreateQueue", create_queue},
    {"GetQueueUrl", get_queue_url},
    {"ListQueues", list_queues},
    {"ListDeadLetterSourceQueues", list_dead_letter_source_queues},
    {"DeleteQueue", delete_queue},
    {"PurgeQueue", purge_queue},
    {"GetQueueAttributes", get_queue_attributes},
    {"SetQueueAttributes", set_queue_attributes},
    {"TagQueue", tag_queue},
    {"UntagQueue", untag_queue},
    {"ListQueueTags", list_queue_tags},
    {"AddPermission", add_permission},
    {"RemovePermission", remove_permission},
    {"StartMessageMoveTask", start_message_move_task},
    {"CancelMessageMoveTask", cancel_message_move_task},
    {"ListMessageMoveTasks", list_message_move_tasks},
}};

/// The node takes a topic for a missing queue, which would not tell the client what is wrong.
Outcome run_management_action(const ManagementAction& action, ManagementCall& call) {
  Outcome outcome = outcome_of([&] { return action.run(call); });
  const bool is_missing = outcome.error && outcome.error->code == ErrorCode::queue_does_not_exist;
  if (is_missing && !call.queue_name.empty() && call.service.open_topic(call.queue_name))
    outcome.error = topic_refusal(call.request, call.queue_name, call.serves_topics);
  return outcome;
}

Outcome caller_identity(const Call& call) {
  const bool is_owner = call.user.name.empty();
  nlohmann::json output;
  output["Account"] = account_id;
  output["UserId"] = is_owner ? std::string(account_id) : call.user.name;
  output["Arn"] = fmt::format("arn:{}:iam::{}:{}", partition_of(call.region), account_id,
                              is_owner ? "root" : "user/" + call.user.name);
  return success(std::move(output));
}

Outcome no_quorum_outcome() {
  return failure(Error(errc::no_quorum, "no quorum: this peer is not in contact with a leader"));
}

class NodeActions final : public Actions {
 public:
  explicit NodeActions(const Context& context)
      : state_(context), quorum_([node = context.node] { return node.readiness(); }) {}

  void run(Call call, Finish finish) override {
    if (call.action == "GetCallerIdentity") return finish(caller_identity(call));
    switch (quorum_.state()) {
      case QuorumGate::State::open: return dispatch(std::move(call), std::move(finish));
      case QuorumGate::State::closed: return finish(no_quorum_outcome());
      case QuorumGate::State::electing: break;
    }
    state_.context.workers.post([this, call = std::move(call), finish = std::move(finish)]() mutable {
      if (!quorum_.await_election()) return finish(no_quorum_outcome());
      dispatch(std::move(call), std::move(finish));
    });
  }

 private:
  void dispatch(Call call, Finish finish) {
    const bool is_batch = call.action.ends_with("Batch");
    std::string queue_name;
    try {
      if (call.input.contains("QueueUrl")) queue_name = queue_name_of(call);
      if (is_batch) check_batch_entries(member_of(call.input, "Entries"));
    } catch (SqsError& error) {
      return finish(failure(std::move(error)));
    }
    for (const MessageAction& action : message_actions) {
      if (action.name != call.action) continue;
      return start_message_call(std::make_shared<MessageCall>(MessageCall{
          state_, action.run, std::move(call), std::move(finish), std::move(queue_name), is_batch}));
    }
    for (const ManagementAction& action : management_actions) {
      if (action.name == call.action)
        return start(action, std::move(call), std::move(queue_name), std::move(finish));
    }
    finish(failure(SqsError{ErrorCode::invalid_action, "unknown action " + quoted_input(call.action)}));
  }

  void start(const ManagementAction& action, Call call, std::string queue_name, Finish finish) {
    state_.context.workers.post([this, &action, call = std::move(call), queue_name = std::move(queue_name),
                                 finish = std::move(finish)]() mutable {
      if (call.is_abandoned()) return finish(failure(Error(errc::cancelled)));
      const NodeAccess& node = state_.context.node;
      const HttpOptions& options = state_.context.options;
      ManagementCall management{call, std::move(queue_name), node.as(call.user),
                                node, state_.queues,         move_destinations_};
      management.accepts_unenforced = options.insecure || options.sqs_accept_unenforced;
      management.serves_topics = options.sqs_topics;
      finish(run_management_action(action, management));
    });
  }

  ActionState state_;
  MoveDestinations move_destinations_;
  QuorumGate quorum_;
};

}  // namespace

std::unique_ptr<Actions> make_actions(const Context& context) {
  return std::make_unique<NodeActions>(context);
}

}  // namespace peerq::http::sqs
