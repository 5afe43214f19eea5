/* Requests and replies, receiving from several queues, and sending many messages. */

#include <string.h>

#include "support.h"

static void check_outcome(peerq_queue* queue, const char* id, const char* kind, const char* name,
                          const char* value) {
  peerq_record* outcome = NULL;
  OK(peerq_outcome(queue, id, WITH("timeout", WAIT_LIMIT), &outcome, E));
  CHECK(has(outcome, "id", id) && has(outcome, "kind", kind) && has(outcome, name, value));
  peerq_record_free(outcome);
}

static void check_ways_to_answer(peerq_service* service, peerq_queue* queue) {
  char ids[4][PEERQ_ID_SIZE];
  peerq_message* messages[4];
  for (int i = 0; i < 4; ++i) {
    OK(peerq_send_request(queue, "?", 1, WITH("timeout", "1h"), ids[i], E));
    messages[i] = next_message(queue);
  }
  INVALID("must be 1", peerq_settle_batch(messages, 2, PEERQ_DONE, NULL, NULL, E));
  OK(peerq_settle_receipt(queue, field(messages[0], "receipt"), PEERQ_DONE, WITH("result", "by receipt"), E));
  check_outcome(queue, ids[0], "done", "result", "by receipt");
  OK(peerq_settle(messages[1], PEERQ_REJECT, WITH("reason", "too hard"), E));
  check_outcome(queue, ids[1], "failed", "error", "too hard");
  peerq_transaction* transaction = NULL;
  OK(peerq_transaction_new(service, &transaction, E));
  OK(peerq_transaction_done(transaction, messages[2], WITH("result", "together"), E));
  FAILS(PEERQ_INVALID_RECEIPT, "", peerq_transaction_ack_receipt(transaction, queue, "nonsense", NULL, E));
  const char* const receipt = field(messages[3], "receipt");
  OK(peerq_transaction_ack_receipt(transaction, queue, receipt, WITH("result", "as well"), E));
  OK(peerq_transaction_commit(transaction, NULL, NULL, E));
  peerq_transaction_free(transaction);
  check_outcome(queue, ids[2], "done", "result", "together");
  check_outcome(queue, ids[3], "done", "result", "as well");
  for (int i = 0; i < 4; ++i) peerq_message_free(messages[i]);
}

/* Closes the service. */
static void check_ended_waits(peerq_service* service, peerq_queue* queue) {
  const peerq_options* const patient = WITH("timeout", "1h");
  peerq_call* call = NULL;
  OK(peerq_send_request_start(queue, "?", 1, patient, &call, E));
  peerq_results* const sent = finish(call);
  const char* const id = peerq_results_id(sent, 0);
  peerq_record* outcome = NULL;
  FAILS(PEERQ_TIMEOUT, "", peerq_outcome(queue, id, WITH("timeout", "10ms"), &outcome, E));
  OK(peerq_outcome_start(queue, id, patient, &call, E));
  peerq_call_cancel(call);
  FAILS(PEERQ_CANCELLED, "", peerq_call_finish(call, NULL, E));
  peerq_call_free(call);
  peerq_results_free(sent);

  uint64_t parked = 0;
  FAILS(PEERQ_TIMEOUT, "empty", peerq_queue_wait_until_empty(queue, WITH("timeout", "10ms"), &parked, E));
  OK(peerq_queue_wait_until_empty_start(queue, NULL, &call, E));
  peerq_call_cancel(call);
  FAILS(PEERQ_CANCELLED, "", peerq_call_finish(call, NULL, E));
  peerq_call_free(call);

  peerq_call* calls[2];
  for (int i = 0; i < 2; ++i) OK(peerq_request_start(queue, "?", 1, patient, &calls[i], E));
  await_counter(queue, "ready", 3);
  peerq_call_cancel(calls[0]);
  OK(peerq_close_within(service, wait_limit_ms, E));
  for (int i = 0; i < 2; ++i) {
    FAILS(PEERQ_OUTCOME_UNKNOWN, "", peerq_call_finish(calls[i], NULL, E));
    peerq_call_free(calls[i]);
  }
}

void test_requests(void) {
  peerq_service* service = NULL;
  peerq_queue* queue = NULL;
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_declare_queue(service, "sums", WITH("visibility_timeout", "1h"), &queue, E));
  const peerq_options* const repeatable = WITH("timeout", "1h", "deduplication_id", "1");
  peerq_call* call = NULL;
  peerq_results* results = NULL;
  OK(peerq_request_start(queue, "1+1", 3, repeatable, &call, E));
  peerq_message* message = next_message(queue);
  INVALID("reply_to", peerq_reply(message, "2", 1, NULL, NULL, E));
  OK(peerq_settle_batch(&message, 1, PEERQ_DONE, WITH("result", "2", "attribute.base", "10"), &results, E));
  CHECK(has(peerq_results_record(results, 0), "requester_gone", "0"));
  peerq_results_free(results);
  peerq_message_free(message);
  results = finish(call);
  CHECK(has(peerq_results_record(results, 0), "result", "2"));
  peerq_results_free(results);
  peerq_record* outcome = NULL;
  OK(peerq_request(queue, "1+1", 3, repeatable, &outcome, E));
  CHECK(has(outcome, "result", "2") && has(outcome, "attribute.base", "10"));
  peerq_record_free(outcome);

  OK(peerq_send(queue, "2+2", 3, WITH("reply_to", "sums", "correlation_id", "17"), NULL, E));
  message = next_message(queue);
  char id[PEERQ_ID_SIZE];
  OK(peerq_reply(message, "4", 1, NULL, id, E));
  peerq_message_free(message);
  message = next_message(queue);
  CHECK(body_is(message, "4") && is(field(message, "id"), id) && is(field(message, "correlation_id"), "17"));
  peerq_message_free(message);

  check_ways_to_answer(service, queue);
  check_ended_waits(service, queue);
  peerq_queue_free(queue);
  peerq_service_free(service);
}

void test_several_queues(void) {
  peerq_service* service = NULL;
  peerq_queue* queues[2];
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_declare_queue(service, "urgent", WITH("visibility_timeout", "1h"), &queues[0], E));
  OK(peerq_declare_queue(service, "bulk", WITH("visibility_timeout", "1h"), &queues[1], E));
  peerq_call* call = NULL;
  peerq_results* results = NULL;
  OK(peerq_receive_from_start(queues, NULL, 2,
                              WITH("wait", "1h", "keep_alive", "on", "visibility_timeout", "10s"), &call, E));
  send_text(queues[1], "awaited");
  results = finish(call);
  peerq_message* const message = peerq_results_take_message(results, 0);
  peerq_results_free(results);
  CHECK(body_is(message, "awaited") && is(field(message, "queue"), "bulk"));
  /* Only an extension makes the time left rise. */
  for (int64_t before = INT64_MAX;; sleep_ms(20)) {
    const int64_t left = peerq_message_lease_left_ms(message);
    CHECK(left > 0);
    if (left > before) break;
    before = left;
  }
  OK(peerq_settle(message, PEERQ_ACK, NULL, E));
  peerq_message_free(message);

  for (int i = 0; i < 8; ++i) send_text(queues[i % 2], "job");
  OK(peerq_receive_from(queues, (const uint32_t[]){3, 1}, 2, WITH("max_messages", "4"), &results, E));
  CHECK(counter(queues[0], "in_flight") == 3 && counter(queues[1], "in_flight") == 1);
  peerq_results_free(results);
  for (int i = 0; i < 2; ++i) await_counter(queues[i], "ready", 4);

  OK(peerq_receive_from_start(queues, NULL, 2, WITH("max_messages", "8"), &call, E));
  CHECK(peerq_call_wait(call, wait_limit_ms) == 1);
  peerq_call_free(call);
  for (int i = 0; i < 2; ++i) await_counter(queues[i], "ready", 4);
  for (int i = 0; i < 2; ++i) peerq_queue_free(queues[i]);
  peerq_service_free(service);
}

enum { many = 2100, megabyte = 1 << 20 };
static char zeros[megabyte];
static const void* bodies[many];
static size_t sizes[many];

/* The engine refuses a message of group b in the first batch, and the library one of group c in the second.
 */
static void check_failed_groups(const char* type) {
  peerq_queue* const queue = open_queue(type, WITH("type", type, "max_message_size", "10"));
  const peerq_options* const groups[] = {WITH("group_id", "a"), WITH("group_id", "b"), WITH("group_id", "c")};
  static const peerq_options* each[many];
  for (size_t i = 0; i < many; ++i) each[i] = groups[i % 3];
  sizes[4] = 11;
  each[1502] = WITH("group_id", "c", "attribute.", "no key");
  peerq_results* results = NULL;
  FAILS(PEERQ_MESSAGE_TOO_LARGE, "item 4",
        peerq_send_many(queue, bodies, sizes, each, many, NULL, &results, E));
  CHECK(peerq_results_count(results) == many);
  const int is_fifo = is(type, "fifo");
  const char* previous = "";
  long stored = 0;
  for (size_t i = 0; i < many; ++i) {
    const int code = peerq_error_code(peerq_results_error(results, i));
    if (i == 4 || (is_fifo && i > 4 && i % 3 == 1)) {
      CHECK(code == PEERQ_MESSAGE_TOO_LARGE);
    } else if (i == 1502 || (is_fifo && i > 1502 && i % 3 == 2)) {
      CHECK(code == PEERQ_INVALID_ARGUMENT);
    } else {
      const char* const id = peerq_results_id(results, i);
      CHECK(id != NULL && strcmp(previous, id) < 0);
      previous = id;
      ++stored;
    }
  }
  CHECK(counter(queue, "sent") == stored);
  peerq_results_free(results);
  peerq_queue_free(queue);
}

static void check_cancelled_series(void) {
  peerq_queue* queue = open_queue("narrow", WITH("max_messages", "1000", "overflow", "block"));
  peerq_call* call = NULL;
  OK(peerq_send_many_start(queue, bodies, sizes, NULL, many, WITH("timeout", "1h"), &call, E));
  await_counter(queue, "ready", 1000);
  peerq_call_cancel(call);
  FAILS(PEERQ_OUTCOME_UNKNOWN, "", peerq_call_finish(call, NULL, E));
  peerq_call_free(call);
  OK(peerq_queue_purge(queue, NULL, E));
  send_text(queue, "this would wait behind the next batch");
  CHECK(counter(queue, "sent") == 1001);
  peerq_queue_free(queue);
}

/* The messages pass through a queue that could never hold them all at once. */
static void check_small_queue(const char* limit) {
  peerq_queue* const queue =
      open_queue(limit, WITH(limit, "20", "max_message_size", "1", "overflow", "block"));
  for (size_t i = 0; i < 30; ++i) sizes[i] = 1;
  peerq_call* call = NULL;
  OK(peerq_send_many_start(queue, bodies, sizes, NULL, 30, WITH("timeout", WAIT_LIMIT), &call, E));
  while (!peerq_call_wait(call, 50)) OK(peerq_queue_purge(queue, NULL, E));
  peerq_results_free(finish(call));
  CHECK(counter(queue, "sent") == 30);
  peerq_queue_free(queue);
}

void test_many_messages(void) {
  for (size_t i = 0; i < many; ++i) bodies[i] = zeros;
  check_failed_groups("fifo");
  check_failed_groups("standard");
  check_cancelled_series();
  check_small_queue("max_messages");
  check_small_queue("max_bytes");

  peerq_queue* const queue = open_queue("large", WITH("max_message_size", "1MB"));
  peerq_results* results = NULL;
  OK(peerq_send_many(queue, NULL, NULL, NULL, 0, NULL, &results, E));
  CHECK(results != NULL && peerq_results_count(results) == 0);
  peerq_results_free(results);
  for (size_t i = 0; i < 17; ++i) sizes[i] = megabyte;
  peerq_call* call = NULL;
  OK(peerq_send_many_start(queue, bodies, sizes, NULL, 17, NULL, &call, E));
  peerq_results_free(finish(call));
  CHECK(counter(queue, "bytes") == 17L * megabyte);
  peerq_queue_free(queue);
}
