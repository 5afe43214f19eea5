/* Queues, messages, batches and transactions. */

#include <string.h>

#include "support.h"

void test_messages(void) {
  peerq_queue* const queue = open_queue("jobs", NULL);
  peerq_options* const options = WITH("priority", "1", "Priority", "7", "correlation-id", "c1", "reply_to",
                                      "answers", "attribute.Content-Type", "text/plain");
  OK(peerq_options_set_bytes(options, "attribute.raw", "a\0b", 3, E));
  OK(peerq_options_set_bytes(options, "group_id", "g\0", 2, E));
  char id[PEERQ_ID_SIZE];
  OK(peerq_send(queue, "x\0y", 3, options, id, E));
  CHECK(strlen(id) == PEERQ_ID_SIZE - 1);

  peerq_message* message = next_message(queue);
  size_t size = 0;
  CHECK(memcmp(peerq_message_body(message, &size), "x\0y", 3) == 0 && size == 3);
  CHECK(is(field(message, "id"), id) && is(field(message, "queue"), "jobs"));
  CHECK(is(field(message, "priority"), "7") && is(field(message, "receive_count"), "1"));
  CHECK(is(field(message, "correlation_id"), "c1") && is(field(message, "reply_to"), "answers"));
  CHECK(is(peerq_record_get(peerq_message_fields(message), "group_id", &size), "g") && size == 2);
  const peerq_record* const attributes = peerq_message_attributes(message);
  CHECK(peerq_record_count(attributes) == 2 && is(peerq_record_name(attributes, 0), "Content-Type"));
  CHECK(memcmp(peerq_record_value(attributes, 1, &size), "a\0b", 4) == 0 && size == 3);
  const char *keys[3], *values[3];
  size_t sizes[3];
  peerq_record_read(attributes, 3, NULL, NULL, NULL);
  peerq_record_read(attributes, 3, keys, values, sizes);
  CHECK(is(keys[0], "Content-Type") && is(values[0], "text/plain") && sizes[0] == 10);
  CHECK(is(keys[1], "raw") && memcmp(values[1], "a\0b", 4) == 0 && sizes[1] == 3);
  CHECK(keys[2] == NULL && values[2] == NULL && sizes[2] == 0);
  CHECK(is(peerq_message_id(message), id));
  CHECK(is(peerq_message_packed_attributes(message), "&Content-Type=text/plain&raw=a%00b"));
  const char* const packed = peerq_message_packed_fields(message);
  CHECK(strstr(packed, "&group_id=g%00&") != NULL && strstr(packed, "&receipt=") == NULL);
  CHECK(peerq_record_get(attributes, "absent", &size) == NULL && size == 0);
  CHECK(peerq_message_lease_left_ms(message) <= 30000);
  OK(peerq_settle(message, PEERQ_ACK, NULL, E));
  peerq_message_free(message);

  OK(peerq_send(queue, NULL, 0, WITH("deliver_at", "2001-01-01T00:00:00Z"), NULL, E));
  message = next_message(queue);
  CHECK(body_is(message, ""));
  peerq_message_free(message);

  OK(peerq_send(queue, "later", 5, WITH("delay", "1h"), NULL, E));
  OK(peerq_receive(queue, NULL, &message, E));
  CHECK(message == NULL && counter(queue, "delayed") == 1 && counter(queue, "deleted") == 1);
  peerq_queue_free(queue);
}

void test_settling(void) {
  peerq_queue* const queue =
      open_queue("jobs", WITH("dead_letter_queue", "dead", "visibility_timeout", "5m"));
  send_text(queue, "job");
  peerq_message* const first = next_message(queue);
  OK(peerq_settle(first, PEERQ_EXTEND, WITH("visibility_timeout", "1h"), E));
  CHECK(peerq_message_lease_left_ms(first) > 30 * 60 * 1000);
  OK(peerq_settle(first, PEERQ_RELEASE, NULL, E));

  peerq_message* message = next_message(queue);
  CHECK(is(field(message, "receive_count"), "1") && is(field(message, "attempt"), "2"));
  CHECK(peerq_message_receive_count(message) == 1);
  FAILS(PEERQ_STALE_RECEIPT, "stale_receipt: ", peerq_settle(first, PEERQ_NACK, NULL, E));
  peerq_message_free(first);
  OK(peerq_settle(message, PEERQ_NACK, WITH("reason", "busy", "delay", "0s", "timeout", WAIT_LIMIT), E));
  peerq_message_free(message);

  message = next_message(queue);
  CHECK(is(field(message, "receive_count"), "2") && is(field(message, "last_error"), "busy"));
  CHECK(peerq_message_receive_count(message) == 2);
  FAILS(PEERQ_INVALID_RECEIPT, "receipt", peerq_settle_receipt(queue, "nonsense", PEERQ_ACK, NULL, E));
  OK(peerq_settle_receipt(queue, field(message, "receipt"), PEERQ_REJECT, WITH("reason", "broken"), E));
  peerq_message_free(message);

  peerq_queue* const dead = open_queue("dead", NULL);
  message = next_message(dead);
  CHECK(body_is(message, "job") && is(field(message, "last_error"), "broken"));
  CHECK(is(field(message, "failure_cause"), "rejected") && is(field(message, "source_queue"), "jobs"));
  peerq_message_free(message);
  peerq_queue_free(dead);
  peerq_queue_free(queue);
}

/* Each value differs from the default, and is spelled as peerq_queue_options spells it. */
static const char* const every_option[][2] = {
    {"type", "fifo"},
    {"partitions", "2"},
    {"deduplication_scope", "group"},
    {"max_message_size", "64KB"},
    {"max_messages", "9"},
    {"max_bytes", "1MB"},
    {"overflow", "block"},
    {"sync_interval", "2s"},
    {"delay", "3s"},
    {"time_to_live", "4h"},
    {"retention", "5d"},
    {"deduplication_window", "6m"},
    {"content_based_deduplication", "true"},
    {"visibility_timeout", "1m30s"},
    {"max_lease_time", "8h"},
    {"max_receives", "3"},
    {"dead_letter_queue", "dead"},
    {"dead_letter_expired", "false"},
    {"retry_base", "250ms"},
    {"retry_cap", "7m"},
    {"retry_factor", "1.5"},
    {"retry_jitter", "0.25"},
    {"poison", "park_group"},
    {"max_in_flight", "11"},
    {"max_in_flight_per_group", "4"},
    {"rate", "50/s"},
    {"burst", "12"},
    {"group_rate", "0.5/s"},
    {"group_burst", "13"},
    {"priority_mode", "weighted"},
    {"weights", "10,9,8,7,6,5,4,3,2,1"},
    {"priority_aging", "14s"},
    {"durability", "interval"},
    {"window", "22:00-06:00 Europe/Berlin mon,fri"},
    {"tag.Owner", "billing"},
};
static const size_t option_count = sizeof every_option / sizeof every_option[0];

static void check_queue_options(peerq_service* service) {
  peerq_queue* queue = NULL;
  peerq_options* const given = WITH(NULL);
  for (size_t i = 0; i < option_count; ++i)
    OK(peerq_options_set(given, every_option[i][0], every_option[i][1], E));
  OK(peerq_declare_queue(service, "all", given, &queue, E));
  peerq_queue_free(queue);
  OK(peerq_declare_queue(service, "all", WITH("durability", "interval", "tag.extra", "1"), &queue, E));
  peerq_record* stored = NULL;
  OK(peerq_queue_options(queue, &stored, E));
  peerq_queue_free(queue);
  for (size_t i = 0; i < option_count; ++i) {
    const char* const name = every_option[i][0];
    check(is(peerq_record_get(stored, name, NULL), every_option[i][1]), name, __FILE__, __LINE__);
  }
  CHECK(is(peerq_record_get(stored, "tag.extra", NULL), "1"));

  peerq_options* const copy = WITH(NULL);
  for (size_t i = 0; i < peerq_record_count(stored); ++i)
    OK(peerq_options_set(copy, peerq_record_name(stored, i), peerq_record_value(stored, i, NULL), E));
  peerq_record_free(stored);
  OK(peerq_declare_queue(service, "all", copy, &queue, E));
  peerq_queue_free(queue);

  OK(peerq_declare_queue(
      service, "all", WITH("durability", "interval", "window", "none", "max_messages", "none"), &queue, E));
  OK(peerq_queue_options(queue, &stored, E));
  CHECK(peerq_record_get(stored, "window", NULL) == NULL);
  CHECK(is(peerq_record_get(stored, "max_messages", NULL), "none"));
  peerq_record_free(stored);
  peerq_queue_free(queue);
}

void test_queues(void) {
  peerq_service* service = NULL;
  peerq_queue* queue = NULL;
  OK(peerq_open("data", WITH("max_disk_bytes", "1GB", "call_timeout", WAIT_LIMIT), &service, E));
  check_queue_options(service);
  FAILS(PEERQ_QUEUE_NOT_FOUND, "\"jobs\"", peerq_open_queue(service, "jobs", &queue, E));
  FAILS(PEERQ_INVALID_NAME, "", peerq_declare_queue(service, "no spaces", NULL, &queue, E));
  OK(peerq_declare_queue(service, "jobs", NULL, &queue, E));

  peerq_record* names = NULL;
  OK(peerq_list_queues(service, NULL, &names, E));
  CHECK(peerq_record_count(names) == 3 && is(peerq_record_name(names, 2), "jobs"));
  peerq_record_free(names);
  OK(peerq_list_queues(service, WITH("prefix", "d"), &names, E));
  CHECK(peerq_record_count(names) == 1 && is(peerq_record_name(names, 0), "dead"));
  peerq_record_free(names);

  send_text(queue, "one");
  OK(peerq_queue_pause(queue, E));
  peerq_message* message = NULL;
  OK(peerq_receive(queue, NULL, &message, E));
  CHECK(message == NULL && counter(queue, "paused") == 1 && counter(queue, "oldest_age_ms") >= 0);
  OK(peerq_queue_resume(queue, E));
  uint64_t removed = 0;
  OK(peerq_queue_purge(queue, &removed, E));
  CHECK(removed == 1 && counter(queue, "paused") == 0 && counter(queue, "ready") == 0);

  FAILS(PEERQ_IN_USE, "", peerq_delete_queue(service, "dead", NULL, E));
  OK(peerq_delete_queue(service, "dead", WITH("force", "yes"), E));
  OK(peerq_delete_queue(service, "jobs", NULL, E));
  FAILS(PEERQ_QUEUE_DELETED, "", peerq_send(queue, "x", 1, NULL, NULL, E));
  peerq_queue_free(queue);
  peerq_service_free(service);
}

static void check_failed_items(peerq_queue* queue) {
  const void* const bodies[] = {"ok", "far more than the 16 bytes that fit"};
  const size_t sizes[] = {2, 35};
  peerq_results* results = NULL;
  FAILS(PEERQ_MESSAGE_TOO_LARGE, "",
        peerq_send_batch(queue, bodies, sizes, NULL, 2, WITH("atomic", "true"), &results, E));
  CHECK(results == NULL && counter(queue, "ready") == 0);

  const int code = peerq_send_batch(queue, bodies, sizes, NULL, 2, NULL, &results, E);
  CHECK(peerq_error_happened(last_error) == PEERQ_HAPPENED_UNKNOWN);
  FAILS(PEERQ_MESSAGE_TOO_LARGE, "1 of 2 items succeeded; item 1: ", code);
  CHECK(peerq_results_error(results, 0) == NULL && peerq_results_id(results, 0) != NULL);
  const peerq_error* const failed = peerq_results_error(results, 1);
  peerq_error_free((peerq_error*)failed); /* it belongs to the results, so this does nothing */
  CHECK(peerq_error_code(failed) == PEERQ_MESSAGE_TOO_LARGE &&
        peerq_error_happened(failed) == PEERQ_HAPPENED_NO);
  CHECK(peerq_results_id(results, 1) == NULL && counter(queue, "ready") == 1);
  peerq_results_free(results);
  FAILS(PEERQ_MESSAGE_TOO_LARGE, "1 of 2", peerq_send_batch(queue, bodies, sizes, NULL, 2, NULL, NULL, E));
}

void test_batches(void) {
  peerq_queue* const queue = open_queue("jobs", WITH("max_message_size", "16", "visibility_timeout", "1h"));
  const void* const bodies[] = {"a", "b", "c", "a again"};
  const size_t sizes[] = {1, 1, 1, 7};
  const peerq_options* const each[] = {WITH("deduplication_id", "a"), NULL, WITH("priority", "1"),
                                       WITH("deduplication_id", "a")};
  peerq_results* results = NULL;
  OK(peerq_send_batch(queue, bodies, sizes, each, 4, WITH("priority", "8"), &results, E));
  CHECK(peerq_results_count(results) == 4 && is(peerq_results_id(results, 3), peerq_results_id(results, 0)));
  CHECK(!peerq_results_deduplicated(results, 0) && peerq_results_deduplicated(results, 3));
  peerq_results_free(results);

  OK(peerq_receive_batch(queue, WITH("max_messages", "10"), &results, E));
  CHECK(peerq_results_count(results) == 3);
  peerq_message* const taken[] = {peerq_results_take_message(results, 0),
                                  peerq_results_take_message(results, 1)};
  peerq_message* borrowed[] = {taken[0], taken[1]};
  OK(peerq_results_borrow_messages(results, 2, borrowed, NULL, NULL, E));
  CHECK(borrowed[0] == NULL && borrowed[1] == NULL);
  CHECK(body_is(taken[0], "a") && body_is(taken[1], "b") && is(field(taken[1], "priority"), "8"));
  CHECK(peerq_results_take_message(results, 0) == NULL && peerq_results_take_message(results, 3) == NULL);
  peerq_results_free(results);
  OK(peerq_settle_batch(taken, 2, PEERQ_ACK, NULL, &results, E));
  CHECK(peerq_results_count(results) == 2 && counter(queue, "deleted") == 2);
  peerq_results_free(results);
  peerq_message_free(taken[0]);
  peerq_message_free(taken[1]);

  peerq_message* const released = next_message(queue);
  CHECK(body_is(released, "c") && is(field(released, "receive_count"), "1") &&
        is(field(released, "priority"), "1"));
  peerq_message_free(released);
  check_failed_items(queue);
  peerq_queue_free(queue);
}

void test_transactions(void) {
  peerq_service* service = NULL;
  peerq_queue* in = NULL;
  peerq_queue* out = NULL;
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_declare_queue(service, "in", WITH("visibility_timeout", "1h"), &in, E));
  OK(peerq_declare_queue(service, "out", WITH("max_messages", "1"), &out, E));
  send_text(in, "order");
  send_text(out, "in the way");
  peerq_message* message = next_message(in);

  peerq_transaction* transaction = NULL;
  peerq_results* results = NULL;
  OK(peerq_transaction_new(service, &transaction, E));
  INVALID("empty", peerq_transaction_commit(transaction, NULL, NULL, E));
  OK(peerq_transaction_ack(transaction, message, E));
  peerq_message_free(message);
  OK(peerq_transaction_send(transaction, out, "invoice", 7, WITH("attribute.for", "order"), E));
  FAILS(PEERQ_QUEUE_FULL, "", peerq_transaction_commit(transaction, NULL, &results, E));
  CHECK(results == NULL && counter(in, "in_flight") == 1);

  OK(peerq_queue_purge(out, NULL, E));
  OK(peerq_transaction_commit(transaction, WITH("timeout", WAIT_LIMIT), &results, E));
  peerq_transaction_free(transaction);
  message = next_message(out);
  CHECK(peerq_results_count(results) == 1 && is(peerq_results_id(results, 0), field(message, "id")));
  CHECK(is(peerq_record_get(peerq_message_attributes(message), "for", NULL), "order"));
  CHECK(body_is(message, "invoice") && counter(in, "deleted") == 1);
  peerq_results_free(results);

  peerq_call* call = NULL;
  OK(peerq_transaction_new(service, &transaction, E));
  OK(peerq_transaction_ack(transaction, message, E));
  OK(peerq_transaction_start(transaction, NULL, &call, E));
  peerq_transaction_free(transaction);
  OK(peerq_call_finish(call, NULL, E));
  CHECK(counter(out, "deleted") == 1);
  peerq_call_free(call);
  peerq_message_free(message);
  peerq_queue_free(in);
  peerq_queue_free(out);
  peerq_service_free(service);
}
