#pragma once
// The Amazon SQS API.
//
// Responses about messages are built on the I/O thread, or on a worker if they are large, so that they do not
// delay the node's next commit. A request without a signature, or with an unknown key, is refused as soon as
// its headers arrive. Refused requests and batch entries are logged at most once a second for each error
// code. The log names the queue, also where the error has Amazon's text.
//
// docs/manual/interfaces/sqs.md lists the differences from Amazon SQS that most users meet. The minor ones
// follow.
//
// Requests and responses:
// - URLs have the server's host name, SenderId is 000000000000, and QueueOwnerAWSAccountId is ignored,
//   because a server is one installation.
// - A JSON number or Boolean as the value of an attribute or tag is read as its text, because clients in
//   untyped languages send it.
// - A batch without failures has an empty `Failed` list, which the API reference requires but SQS omits. In a
//   batch, an expired receipt handle and a message that is not in flight both get ReceiptHandleIsInvalid.
// - As in SQS, a Query request with `Accept: application/json` is answered in JSON. Members that SQS sets to
//   null are left out.
//
// Queues:
// - SqsManagedSseEnabled is false by default, because nothing is encrypted.
// - A new standard queue accepts FifoQueue or ContentBasedDeduplication set to false, because that is true of
//   the queue and existing clients may send it. QueueName among the attributes is ignored if it is the
//   queue's name, because serverless-offline-sqs sends it.
// - Tag keys have up to 128 bytes and values up to 256. If all 50 tags of a queue are in use,
//   LastModifiedTimestamp is not recorded.
// - A deleted name can be reused and a purge repeated at once, because both are atomic (S7, S8).
// - The parts of a spread queue work separately (S84): a receive reads one part, ContentBasedDeduplication is
//   fixed, and each part of a move task has a rate of at least 1.
//
// Messages:
// - After DelaySeconds of a FIFO queue is shortened, stored messages keep their due times, and new ones wait
//   for those of their group.
// - If a client leaves during a receive, its unseen messages return at once and uncounted, unless it gave a
//   ReceiveRequestAttemptId to a FIFO queue.
// - Unknown attribute names in ReceiveMessage select nothing, so that newer clients still get their messages.
// - The delivering server remembers ApproximateFirstReceiveTimestamp for up to 32,768 recent messages. A
//   SequenceNumber has 20 digits.
// - ChangeMessageVisibility beyond 12 hours in flight gets an error, but the node extends the lease up to
//   that limit (S35).
// - The subscribers of a topic get the body and the attributes as they were sent. If one refuses the message,
//   the error names it.
//
// Dead letters:
// - A RedrivePolicy links to the dead-letter queue and not to its name (S11), so deleting that queue removes
//   the policy, with a warning in the log. Sources that the user may not manage then park their failed
//   messages.
// - A move task stores only the id of its destination. If that queue was deleted, only the server that
//   started the task can still give the DestinationArn.
// - A moved message keeps its id, because its body is stored under it. In a queue other than its source, it
//   also keeps its failure history (S38), and so its DeadLetterQueueSourceArn and ApproximateReceiveCount.

#include <memory>

#include "http/context.hpp"
#include "http/handler.hpp"

namespace peerq::http {

/// Authenticates requests in the JSON 1.0 and Query protocols, and runs their actions on the node.
std::unique_ptr<Handler> make_sqs_handler(const Context& context);

}  // namespace peerq::http
