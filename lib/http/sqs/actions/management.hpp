#pragma once
// The actions that manage queues. They block, so they run on the workers.

#include <string>

#include "http/sqs/actions/errors.hpp"
#include "http/sqs/actions/queue_cache.hpp"

namespace peerq::http::sqs {

struct ManagementCall {
  const Call& request;
  /// The queue that `QueueUrl` names, if the action has that parameter.
  std::string queue_name;
  /// Acts with the caller's rights.
  UserHandle service;
  const NodeAccess& node;
  QueueCache& queues;
};

Outcome create_queue(ManagementCall& call);
Outcome get_queue_url(ManagementCall& call);
Outcome list_queues(ManagementCall& call);
Outcome list_dead_letter_source_queues(ManagementCall& call);
Outcome delete_queue(ManagementCall& call);
Outcome purge_queue(ManagementCall& call);
Outcome get_queue_attributes(ManagementCall& call);
Outcome set_queue_attributes(ManagementCall& call);
Outcome tag_queue(ManagementCall& call);
Outcome untag_queue(ManagementCall& call);
Outcome list_queue_tags(ManagementCall& call);
Outcome refuse_permission_change(ManagementCall& call);

Outcome start_message_move_task(ManagementCall& call);
Outcome cancel_message_move_task(ManagementCall& call);
Outcome list_message_move_tasks(ManagementCall& call);

}  // namespace peerq::http::sqs
