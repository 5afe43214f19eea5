#include "http/sqs/actions/actions.hpp"

#include <array>

#include "http/sqs/actions/management.hpp"
#include "http/sqs/actions/message_call.hpp"
#include "http/sqs/actions/parameters.hpp"

namespace peerq::http::sqs {

namespace {

struct MessageAction {
  std::string_view name;
  void (*run)(const MessageCallPointer&);
  bool is_batch;
};

constexpr std::array<MessageAction, 7> message_actions{{
    {"SendMessage", send_messages, false},
    {"SendMessageBatch", send_messages, true},
    {"ReceiveMessage", receive_messages, false},
    {"DeleteMessage", delete_messages, false},
    {"DeleteMessageBatch", delete_messages, true},
    {"ChangeMessageVisibility", change_visibility, false},
    {"ChangeMessageVisibilityBatch", change_visibility, true},
}};

struct ManagementAction {
  std::string_view name;
  Outcome (*run)(ManagementCall&);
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
    {"AddPermission", refuse_permission_change},
    {"RemovePermission", refuse_permission_change},
    {"StartMessageMoveTask", start_message_move_task},
    {"CancelMessageMoveTask", cancel_message_move_task},
    {"ListMessageMoveTasks", list_message_move_tasks},
}};

class NodeActions final : public Actions {
 public:
  explicit NodeActions(const Context& context) : state_(context) {}

  void run(Call call, Finish finish) override {
    std::string queue_name;
    if (call.input.contains("QueueUrl")) {
      auto name = queue_name_of(call);
      if (!name) return finish(failure(name.error()));
      queue_name = std::move(*name);
    }
    for (const MessageAction& action : message_actions) {
      if (action.name == call.action)
        return start(action, std::move(call), std::move(queue_name), std::move(finish));
    }
    for (const ManagementAction& action : management_actions) {
      if (action.name == call.action)
        return start(action, std::move(call), std::move(queue_name), std::move(finish));
    }
    finish(failure(SqsError{ErrorCode::invalid_action, "unknown action " + quoted_input(call.action)}));
  }

 private:
  void start(const MessageAction& action, Call call, std::string queue_name, Finish finish) {
    if (action.is_batch) {
      if (MaybeError error = check_batch_entries(member_of(call.input, "Entries")))
        return finish(failure(std::move(*error)));
    }
    start_message_call(std::make_shared<MessageCall>(MessageCall{
        state_, action.run, std::move(call), std::move(finish), std::move(queue_name), action.is_batch}));
  }

  void start(const ManagementAction& action, Call call, std::string queue_name, Finish finish) {
    state_.context.workers.post([this, &action, call = std::move(call), queue_name = std::move(queue_name),
                                 finish = std::move(finish)]() mutable {
      if (call.is_abandoned()) return finish(failure(Error(errc::cancelled)));
      const NodeAccess& node = state_.context.node;
      ManagementCall management{call, std::move(queue_name), node.as(call.user), node, state_.queues};
      finish(action.run(management));
    });
  }

  ActionState state_;
};

}  // namespace

std::unique_ptr<Actions> make_actions(const Context& context) {
  return std::make_unique<NodeActions>(context);
}

}  // namespace peerq::http::sqs
