#pragma once
// The actions that manage queues. They block, so they run on the workers.

#include <string>

#include "http/sqs/actions/errors.hpp"
#include "http/sqs/actions/move_destinations.hpp"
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
  MoveDestinations& move_destinations;
  /// See `HttpOptions::sqs_accept_unenforced`.
  bool accepts_unenforced = false;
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
Outcome add_permission(ManagementCall& call);
Outcome remove_permission(ManagementCall& call);

/// Whether any queue, including those that the caller cannot see, has this one as its dead-letter queue.
Result<bool> is_dead_letter_queue(const ManagementCall& call, std::string_view name);

Outcome start_message_move_task(ManagementCall& call);
Outcome cancel_message_move_task(ManagementCall& call);
Outcome list_message_move_tasks(ManagementCall& call);

}  // namespace peerq::http::sqs
