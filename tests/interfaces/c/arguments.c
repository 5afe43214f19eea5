/* Null and invalid arguments. interface.sh checks that this file calls every function. */

#include <string.h>

#include "support.h"

/* A valid handle of each type that the functions need. */
static peerq_service* service;
static peerq_queue* queue;
static peerq_topic* topic;
static peerq_message* message;
static peerq_transaction* transaction;

static const void* const bodies[] = {"a"};
static const size_t sizes[] = {1};

/* `bad` is null, or a handle of another type than any parameter that gets it. */
static void check_service_calls(void* bad, const char* problem) {
  peerq_queue* opened = queue;
  peerq_record* record = bad;
  INVALID(problem, peerq_close(bad, E));
  INVALID(problem, peerq_close_within(bad, 0, E));
  INVALID(problem, peerq_declare_queue(bad, "q", NULL, &opened, E));
  CHECK(opened == NULL);
  INVALID(problem, peerq_open_queue(bad, "q", &opened, E));
  INVALID(problem, peerq_delete_queue(bad, "q", NULL, E));
  INVALID(problem, peerq_list_queues(bad, NULL, &record, E));
  CHECK(record == NULL);
  INVALID(problem, peerq_queue_options(bad, &record, E));
  INVALID(problem, peerq_queue_statistics(bad, &record, E));
  INVALID(problem, peerq_queue_purge(bad, NULL, E));
  INVALID(problem, peerq_queue_pause(bad, E));
  INVALID(problem, peerq_queue_resume(bad, E));
  INVALID(problem, peerq_options_set(bad, "a", "b", E));
  INVALID(problem, peerq_options_set_bytes(bad, "a", "b", 1, E));
  peerq_call* call = NULL;
  INVALID(problem, peerq_readiness(bad, &record, E));
  INVALID(problem, peerq_metrics(bad, NULL, &record, E));
  INVALID(problem, peerq_confirm_clock(bad, E));
  INVALID(problem, peerq_backup(bad, "copy", NULL, &record, E));
  INVALID(problem, peerq_backup_start(bad, "copy", NULL, &call, E));
  INVALID(problem, peerq_options_set_log(WITH("log", "none"), bad, E));
  INVALID(problem, peerq_log_read(bad, &record, E));
  INVALID("level", peerq_log_print("loud", "text", E));
  INVALID("text", peerq_log_print("warning", NULL, E));
  CHECK(peerq_close(bad, NULL) == PEERQ_INVALID_ARGUMENT);
}

static void check_message_calls(void* bad, const char* problem) {
  peerq_message* const batch[] = {message, bad};
  peerq_message* received = message;
  peerq_results* results = bad;
  peerq_transaction* begun = transaction;
  peerq_call* call = bad;
  INVALID(problem, peerq_send(bad, "a", 1, NULL, NULL, E));
  INVALID(problem, peerq_send_batch(bad, bodies, sizes, NULL, 1, NULL, &results, E));
  INVALID(problem, peerq_send_start(bad, bodies, sizes, NULL, 1, NULL, &call, E));
  INVALID(problem, peerq_receive(bad, NULL, &received, E));
  INVALID(problem, peerq_transaction_new(bad, &begun, E));
  CHECK(results == NULL && call == NULL && received == NULL && begun == NULL);
  INVALID(problem, peerq_receive_batch(bad, NULL, &results, E));
  INVALID(problem, peerq_receive_start(bad, NULL, &call, E));
  INVALID(problem, peerq_settle(bad, PEERQ_ACK, NULL, E));
  INVALID(problem, peerq_settle_receipt(bad, "r", PEERQ_ACK, NULL, E));
  INVALID(problem, peerq_settle_batch(batch, 2, PEERQ_ACK, NULL, &results, E));
  INVALID(problem, peerq_settle_start(batch, 2, PEERQ_ACK, NULL, &call, E));
  INVALID(problem, peerq_transaction_ack(bad, message, E));
  INVALID(problem, peerq_transaction_ack(transaction, bad, E));
  INVALID(problem, peerq_transaction_send(bad, queue, "a", 1, NULL, E));
  INVALID(problem, peerq_transaction_send(transaction, bad, "a", 1, NULL, E));
  INVALID(problem, peerq_transaction_commit(bad, NULL, &results, E));
  INVALID(problem, peerq_transaction_start(bad, NULL, &call, E));
  INVALID(problem, peerq_call_finish(bad, &results, E));
  INVALID(problem, peerq_send_quick(bad, "a", 1, NULL, NULL, NULL, 1, &call, E));
  INVALID(problem, peerq_receive_quick(bad, NULL, &received, NULL, NULL, 1, &call, E));
  INVALID(problem, peerq_settle_quick(bad, PEERQ_ACK, NULL, 1, &call, E));
  INVALID(problem, peerq_reply(bad, "a", 1, NULL, NULL, E));
  INVALID(problem, peerq_transaction_done(transaction, bad, NULL, E));
  INVALID(problem, peerq_transaction_ack_receipt(bad, queue, "r", NULL, E));
  INVALID(problem, peerq_transaction_ack_receipt(transaction, bad, "r", NULL, E));
  peerq_consumer* consumer = NULL;
  INVALID(problem, peerq_consumer_new(bad, NULL, &consumer, E));
  INVALID(problem, peerq_consumer_next(bad, &received, NULL, NULL, 1, &call, E));
  INVALID(problem, peerq_consumer_ack(bad, message, 1, &call, E));
  INVALID(problem, peerq_consumer_ack_later(bad, message, 1, &call, E));
  INVALID(problem, peerq_consumer_flush(bad, 1, &call, E));
  peerq_results* jobs = NULL;
  INVALID(problem, peerq_consumer_next_batch(bad, &jobs, 1, &call, E));
  INVALID(problem, peerq_consumer_ack_and(bad, message, transaction, E));
  INVALID(problem, peerq_consumer_fail_batch(bad, message, NULL, E));
  OK(peerq_consumer_new(queue, NULL, &consumer, E));
  INVALID(problem, peerq_consumer_ack(consumer, bad, 1, &call, E));
  INVALID(problem, peerq_consumer_ack_later(consumer, bad, 1, &call, E));
  INVALID(problem, peerq_consumer_ack_and(consumer, bad, transaction, E));
  if (bad != NULL) INVALID(problem, peerq_consumer_ack_and(consumer, message, bad, E));
  INVALID(problem, peerq_consumer_fail_batch(consumer, bad, NULL, E));
  peerq_consumer_free(consumer);
}

/* Either the queue or the options are wrong. */
static void check_queue_calls(peerq_queue* of, const peerq_options* options, const char* problem) {
  const char* const id = field(message, "id");
  peerq_record* record = NULL;
  peerq_results* results = NULL;
  peerq_call* call = NULL;
  INVALID(problem, peerq_queue_list(of, options, &record, E));
  INVALID(problem, peerq_queue_peek(of, options, &record, E));
  INVALID(problem, peerq_queue_get(of, id, options, &record, E));
  INVALID(problem, peerq_queue_explain(of, id, options, &record, E));
  INVALID(problem, peerq_queue_kick(of, &id, 1, options, NULL, E));
  INVALID(problem, peerq_queue_kick_all(of, options, NULL, E));
  INVALID(problem, peerq_queue_retry_now(of, &id, 1, options, NULL, E));
  INVALID(problem, peerq_queue_retry_all_now(of, options, NULL, E));
  INVALID(problem, peerq_queue_cancel(of, id, options, NULL, E));
  INVALID(problem, peerq_queue_cancel_running(of, id, options, NULL, E));
  INVALID(problem, peerq_queue_cancel_by_key(of, "k", 1, options, NULL, E));
  INVALID(problem, peerq_queue_duplicates(of, options, NULL, E));
  INVALID(problem, peerq_queue_retry_dead_letter(of, id, options, &record, E));
  INVALID(problem, peerq_queue_redrive(of, options, E));
  INVALID(problem, peerq_queue_redrive_dry_run(of, options, NULL, E));
  INVALID(problem, peerq_queue_redrive_status(of, options, &record, E));
  INVALID(problem, peerq_queue_stop_redrive(of, options, E));
  INVALID(problem, peerq_queue_put_schedule(of, "s", "@daily", "a", 1, options, E));
  INVALID(problem, peerq_queue_schedules(of, options, &record, E));
  INVALID(problem, peerq_queue_remove_schedule(of, "s", options, NULL, E));
  INVALID(problem, peerq_queue_list_groups(of, options, &record, E));
  INVALID(problem, peerq_queue_pause_group(of, "g", 1, options, E));
  INVALID(problem, peerq_queue_resume_group(of, "g", 1, options, E));
  INVALID(problem, peerq_queue_park_group(of, "g", 1, options, E));
  INVALID(problem, peerq_queue_resume_parked_group(of, "g", 1, options, E));
  INVALID(problem, peerq_queue_resume_parked_groups(of, options, NULL, E));
  INVALID(problem, peerq_request(of, "a", 1, options, &record, E));
  INVALID(problem, peerq_request_start(of, "a", 1, options, &call, E));
  INVALID(problem, peerq_send_request(of, "a", 1, options, NULL, E));
  INVALID(problem, peerq_send_request_start(of, "a", 1, options, &call, E));
  INVALID(problem, peerq_outcome(of, id, options, &record, E));
  INVALID(problem, peerq_outcome_start(of, id, options, &call, E));
  INVALID(problem, peerq_queue_wait_until_empty(of, options, NULL, E));
  INVALID(problem, peerq_queue_wait_until_empty_start(of, options, &call, E));
  INVALID(problem, peerq_send_many(of, bodies, sizes, NULL, 1, options, &results, E));
  INVALID(problem, peerq_send_many_start(of, bodies, sizes, NULL, 1, options, &call, E));
  INVALID(problem, peerq_receive_from(&of, NULL, 1, options, &results, E));
  INVALID(problem, peerq_receive_from_start(&of, NULL, 1, options, &call, E));
}

/* Either the topic or the options are wrong. */
static void check_topic_calls(peerq_topic* of, const peerq_options* options, const char* problem) {
  peerq_queue* subscriber = queue;
  peerq_call* call = NULL;
  size_t queues = 1;
  INVALID(problem, peerq_topic_subscribe(of, "q", options, &subscriber, E));
  INVALID(problem, peerq_publish(of, "a", 1, options, &queues, E));
  CHECK(subscriber == NULL && queues == 0);
  INVALID(problem, peerq_publish_batch(of, bodies, sizes, NULL, 1, options, NULL, E));
  INVALID(problem, peerq_publish_start(of, bodies, sizes, NULL, 1, options, &call, E));
  INVALID(problem, peerq_transaction_publish(transaction, of, "a", 1, options, E));
}

static void check_topic_handles(void* bad, const char* problem) {
  peerq_topic* opened = topic;
  peerq_record* record = NULL;
  INVALID(problem, peerq_declare_topic(bad, "t", NULL, &opened, E));
  CHECK(opened == NULL);
  INVALID(problem, peerq_open_topic(bad, "t", &opened, E));
  INVALID(problem, peerq_describe_topic(bad, "t", &record, E));
  INVALID(problem, peerq_list_topics(bad, NULL, &record, E));
  INVALID(problem, peerq_delete_topic(bad, "t", E));
  INVALID(problem, peerq_topic_unsubscribe(bad, "q", NULL, E));
  INVALID(problem, peerq_topic_statistics(bad, &record, E));
  INVALID(problem, peerq_transaction_publish(bad, topic, "a", 1, NULL, E));
  check_topic_calls(bad, NULL, problem);
}

static void check_topic_values(void) {
  peerq_topic* opened = NULL;
  INVALID("'name' is null", peerq_declare_topic(service, NULL, NULL, &opened, E));
  INVALID("'name' is null", peerq_delete_topic(service, NULL, E));
  INVALID("'name' is null", peerq_topic_subscribe(topic, NULL, NULL, NULL, E));
  INVALID("'name' is null", peerq_topic_unsubscribe(topic, NULL, NULL, E));
  INVALID("'topic' is null", peerq_open_topic(service, "events", NULL, E));
  INVALID("'description' is null", peerq_describe_topic(service, "events", NULL, E));
  INVALID("'call' is null", peerq_publish_start(topic, bodies, sizes, NULL, 1, NULL, NULL, E));
  INVALID("'body' is null", peerq_publish(topic, NULL, 1, NULL, NULL, E));
  INVALID("a topic has no option \"delay\"",
          peerq_declare_topic(service, "t", WITH("delay", "1s"), &opened, E));
  INVALID("partitions must be", peerq_declare_topic(service, "t", WITH("partitions", "65"), &opened, E));
  FAILS(PEERQ_BATCH_TOO_LARGE, "1001", peerq_publish_batch(topic, bodies, sizes, NULL, 1001, NULL, NULL, E));
}

static void check_management_values(void) {
  peerq_record* record = NULL;
  peerq_results* results = NULL;
  peerq_call* call = NULL;
  peerq_log* log = NULL;
  INVALID("'page' is null", peerq_queue_list(queue, NULL, NULL, E));
  INVALID("status: 'lost'", peerq_queue_list(queue, WITH("status", "lost"), &record, E));
  INVALID("max_messages", peerq_queue_peek(queue, WITH("max_messages", "1001"), &record, E));
  INVALID("id: \"17\" is not a message id", peerq_queue_get(queue, "17", NULL, &record, E));
  INVALID("'id' is null", peerq_outcome_start(queue, NULL, NULL, &call, E));
  INVALID("'ids' is null", peerq_queue_kick(queue, NULL, 1, NULL, NULL, E));
  INVALID("'count' is too large", peerq_queue_kick(queue, NULL, SIZE_MAX, NULL, NULL, E));
  INVALID("ids[0]: \"17\"", peerq_queue_kick(queue, (const char* const[]){"17"}, 1, NULL, NULL, E));
  INVALID("causes: 'none'", peerq_queue_redrive(queue, WITH("causes", "none"), E));
  INVALID("rate: '1/m'", peerq_queue_redrive(queue, WITH("rate", "1/m"), E));
  INVALID("sometimes", peerq_queue_put_schedule(queue, "s", "sometimes", "a", 1, NULL, E));
  INVALID("delay", peerq_queue_put_schedule(queue, "s", "@daily", "a", 1, WITH("delay", "1s"), E));
  INVALID("'queues' is null", peerq_receive_from(NULL, NULL, 1, NULL, &results, E));
  INVALID("number of queues", peerq_receive_from(&queue, NULL, 0, NULL, &results, E));
  INVALID("number of queues", peerq_receive_from(&queue, NULL, 65, NULL, &results, E));
  INVALID("weight", peerq_receive_from(&queue, (const uint32_t[]){0}, 1, NULL, &results, E));
  INVALID("'count' is too large", peerq_send_many(queue, bodies, sizes, NULL, SIZE_MAX, NULL, NULL, E));
  INVALID("atomic", peerq_send_many(queue, bodies, sizes, NULL, 1, WITH("atomic", "true"), NULL, E));
  INVALID("'directory' is null", peerq_backup_start(service, NULL, NULL, &call, E));
  INVALID("level: 'loud'", peerq_log_new(WITH("level", "loud"), &log, E));
}

static void check_accessors(void* bad) {
  size_t size = 1;
  CHECK(peerq_record_count(bad) == 0 && peerq_record_name(bad, 0) == NULL);
  CHECK(peerq_record_value(bad, 0, &size) == NULL && size == 0 && peerq_record_get(bad, "a", NULL) == NULL);
  size = 1;
  CHECK(peerq_message_body(bad, &size) == NULL && size == 0 && peerq_message_lease_left_ms(bad) == -1);
  CHECK(peerq_message_fields(bad) == NULL && peerq_message_attributes(bad) == NULL);
  CHECK(peerq_results_count(bad) == 0 && peerq_results_error(bad, 0) == NULL);
  CHECK(peerq_results_id(bad, 0) == NULL && peerq_results_deduplicated(bad, 0) == 0);
  CHECK(peerq_results_take_message(bad, 0) == NULL);
  const char* texts[] = {"id", "field"};
  peerq_results_read(bad, 1, NULL, &texts[0], NULL, NULL);
  size = 1;
  peerq_results_message_field(bad, NULL, 1, &texts[1], &size);
  CHECK(texts[0] == NULL && texts[1] == NULL && size == 0);
  texts[0] = texts[1] = "stale";
  size = 1;
  peerq_record_read(bad, 1, &texts[0], &texts[1], &size);
  CHECK(texts[0] == NULL && texts[1] == NULL && size == 0);
  INVALID("'results'", peerq_results_borrow_messages(bad, 1, NULL, NULL, NULL, E));
  CHECK(peerq_is_retryable(PEERQ_TIMEOUT) == 1 && peerq_is_retryable(PEERQ_QUEUE_FULL) == 1);
  CHECK(peerq_is_retryable(PEERQ_OK) == 0 && peerq_is_retryable(PEERQ_INVALID_ARGUMENT) == 0);
  CHECK(peerq_is_retryable(-1) == 0 && peerq_is_retryable(256 + PEERQ_TIMEOUT) == 0);
  CHECK(peerq_error_code(bad) == -1 && peerq_error_text(bad) == NULL && peerq_error_happened(bad) == -1);
  CHECK(peerq_call_fd(bad) == -1 && peerq_call_wait(bad, 0) == -1);
  CHECK(peerq_record_item(bad, "a", 0) == NULL && peerq_results_record(bad, 0) == NULL);
  CHECK(peerq_log_fd(bad) == -1);
  CHECK(peerq_transaction_held_back(NULL) == 0);
  CHECK(peerq_transaction_too_large(NULL) == 0);
  CHECK(peerq_message_receive_count(bad) == -1 && peerq_message_id(bad) == NULL);
  CHECK(peerq_message_packed_fields(bad) == NULL && peerq_message_packed_attributes(bad) == NULL);
  texts[0] = "stale";
  size = 1;
  CHECK(peerq_record_item_field(bad, NULL, NULL, 1, &texts[0], &size) == 0 && texts[0] == NULL && size == 0);
  CHECK(peerq_consumer_try_ack_later(bad, bad) == 0);
  CHECK(peerq_message_cancelled(bad) == 0 && peerq_results_queues(bad, 0) == 0);
  peerq_topic_free(bad);
  peerq_log_free(bad);
  peerq_call_cancel(bad);
  peerq_call_stop(bad);
  peerq_call_free(bad);
  peerq_consumer_free(bad);
  peerq_error_free(bad);
  peerq_message_free(bad);
  peerq_options_free(bad);
  peerq_record_free(bad);
  peerq_results_free(bad);
  peerq_service_free(bad);
  peerq_transaction_free(bad);
}

static void check_null_values(void) {
  peerq_service* other = NULL;
  peerq_queue* opened = NULL;
  peerq_call* call = NULL;
  peerq_options* const options = WITH("a", "b");
  INVALID("'name' is null", peerq_options_set(options, NULL, "b", E));
  INVALID("'name' is empty", peerq_options_set(options, "", "b", E));
  INVALID("'value' is null", peerq_options_set(options, "a", NULL, E));
  INVALID("'value' is null", peerq_options_set_bytes(options, "a", NULL, 1, E));
  int64_t milliseconds = 0;
  INVALID("'text' is null", peerq_parse_duration(NULL, &milliseconds, E));
  INVALID("'milliseconds' is null", peerq_parse_duration("1s", NULL, E));
  INVALID("soon", peerq_parse_duration("soon", &milliseconds, E));
  OK(peerq_parse_duration("1m30s", &milliseconds, E));
  CHECK(milliseconds == 90000);
  INVALID("'forms' is null", peerq_queue_option_forms(NULL, E));
  INVALID("'directory' is null", peerq_open(NULL, NULL, &other, E));
  INVALID("empty", peerq_open("", NULL, &other, E));
  INVALID("'directory' is null", peerq_open_peer(NULL, NULL, &other, E));
  INVALID("", peerq_open_peer("peer", NULL, &other, E));
  INVALID("'addresses' is null", peerq_connect(NULL, NULL, &other, E));
  INVALID("", peerq_connect(" , ", NULL, &other, E));
  INVALID("'path' is null", peerq_create_key(NULL, E));
  INVALID("'path' is null", peerq_create_cluster_credentials(NULL, "a.example", NULL, E));
  INVALID("cannot be created", peerq_create_cluster_credentials("missing/cluster.pem", NULL, NULL, E));
  INVALID("'path' is null", peerq_renew_cluster_credentials(NULL, NULL, NULL, E));
  INVALID("does not exist", peerq_renew_cluster_credentials("cluster.pem", NULL, NULL, E));
  INVALID("'name' is null", peerq_declare_queue(service, NULL, NULL, &opened, E));
  INVALID("'name' is null", peerq_open_queue(service, NULL, &opened, E));
  INVALID("'name' is null", peerq_delete_queue(service, NULL, NULL, E));
  INVALID("'body' is null", peerq_send(queue, NULL, 1, NULL, NULL, E));
  INVALID("'body' is null", peerq_transaction_send(transaction, queue, NULL, 1, NULL, E));
  INVALID("'bodies' is null", peerq_send_batch(queue, NULL, sizes, NULL, 1, NULL, NULL, E));
  INVALID("'sizes' is null", peerq_send_start(queue, bodies, NULL, NULL, 1, NULL, &call, E));
  INVALID("message 1: the argument 'body' is null",
          peerq_send_batch(queue, (const void* const[]){"a", NULL}, (const size_t[]){1, 1}, NULL, 2, NULL,
                           NULL, E));
  INVALID("'receipt' is null", peerq_settle_receipt(queue, NULL, PEERQ_ACK, NULL, E));
  INVALID("'messages' is null", peerq_settle_batch(NULL, 1, PEERQ_ACK, NULL, NULL, E));
  CHECK(peerq_record_get(peerq_message_fields(message), NULL, NULL) == NULL);
}

static void check_null_outputs(void) {
  INVALID("'options' is null", peerq_options_new(NULL, E));
  INVALID("'service' is null", peerq_open("other", NULL, NULL, E));
  INVALID("'service' is null", peerq_open_peer("other", NULL, NULL, E));
  INVALID("'service' is null", peerq_connect("shm:///absent", NULL, NULL, E));
  INVALID("'queue' is null", peerq_declare_queue(service, "q", NULL, NULL, E));
  INVALID("'queue' is null", peerq_open_queue(service, "jobs", NULL, E));
  INVALID("'queues' is null", peerq_list_queues(service, NULL, NULL, E));
  INVALID("'options' is null", peerq_queue_options(queue, NULL, E));
  INVALID("'statistics' is null", peerq_queue_statistics(queue, NULL, E));
  INVALID("'message' is null", peerq_receive(queue, NULL, NULL, E));
  INVALID("'results' is null", peerq_receive_batch(queue, NULL, NULL, E));
  INVALID("'transaction' is null", peerq_transaction_new(service, NULL, E));
  INVALID("'call' is null", peerq_send_start(queue, bodies, sizes, NULL, 1, NULL, NULL, E));
  INVALID("'call' is null", peerq_receive_start(queue, NULL, NULL, E));
  INVALID("'call' is null", peerq_settle_start(&message, 1, PEERQ_ACK, NULL, NULL, E));
  INVALID("'call' is null", peerq_transaction_start(transaction, NULL, NULL, E));
  INVALID("'call' is null", peerq_send_quick(queue, "a", 1, NULL, NULL, NULL, 1, NULL, E));
  INVALID("'message' is null", peerq_receive_quick(queue, NULL, NULL, NULL, NULL, 1, NULL, E));
  INVALID("'call' is null", peerq_settle_quick(message, PEERQ_ACK, NULL, 1, NULL, E));
  INVALID("'consumer' is null", peerq_consumer_new(queue, NULL, NULL, E));
}

/* No size or count is trusted before it is checked. */
static void check_numbers(void) {
  FAILS(PEERQ_MESSAGE_TOO_LARGE, "16 MiB", peerq_send(queue, "a", SIZE_MAX, NULL, NULL, E));
  FAILS(PEERQ_MESSAGE_TOO_LARGE, "16 MiB",
        peerq_send_batch(queue, bodies, (const size_t[]){SIZE_MAX}, NULL, 1, NULL, NULL, E));
  FAILS(PEERQ_BATCH_TOO_LARGE, "1001", peerq_send_batch(queue, bodies, sizes, NULL, 1001, NULL, NULL, E));
  FAILS(PEERQ_BATCH_TOO_LARGE, "", peerq_settle_batch(&message, SIZE_MAX, PEERQ_ACK, NULL, NULL, E));
  INVALID("at least one", peerq_send_batch(queue, bodies, sizes, NULL, 0, NULL, NULL, E));
  INVALID("at least one", peerq_settle_batch(&message, 0, PEERQ_ACK, NULL, NULL, E));
  INVALID("'action' is 0", peerq_settle(message, 0, NULL, E));
  INVALID("'action' is 8", peerq_settle(message, 8, NULL, E));
  INVALID("cause", peerq_settle(message, PEERQ_FAIL, WITH("cause", "tired"), E));
  INVALID("exit_status", peerq_settle(message, PEERQ_FAIL, WITH("exit_status", "256"), E));
  INVALID("both set", peerq_settle(message, PEERQ_FAIL, WITH("cause", "failed", "exit_status", "1"), E));
  INVALID("not a receipt", peerq_settle_receipt(queue, "r", PEERQ_FAIL, WITH("cause", "stopped"), E));
  FAILS(PEERQ_INVALID_RECEIPT, "", peerq_settle_receipt(queue, "r", PEERQ_FAIL, NULL, E));
  const peerq_record* const fields = peerq_message_fields(message);
  CHECK(peerq_record_name(fields, peerq_record_count(fields)) == NULL);
  CHECK(peerq_record_value(fields, SIZE_MAX, NULL) == NULL);
  CHECK(is(peerq_code_name(PEERQ_QUEUE_FULL), "queue_full") && is(peerq_code_name(PEERQ_OK), "ok"));
  CHECK(peerq_code_name(-1) == NULL && peerq_code_name(255) == NULL && peerq_code_name(256) == NULL);
  CHECK(strchr(peerq_version(), '.') != NULL);
  CHECK(peerq_default_grace_ms() == 25000);
}

/* The queues of two new directories have the same id, and their first messages the same lease. */
static void check_other_service(void) {
  peerq_service* other = NULL;
  peerq_queue* its_queue = NULL;
  OK(peerq_open("other", NULL, &other, E));
  OK(peerq_declare_queue(other, "jobs", NULL, &its_queue, E));
  send_text(its_queue, "other");
  peerq_message* const both[] = {message, next_message(its_queue)};
  INVALID("different services", peerq_settle_batch(both, 2, PEERQ_ACK, NULL, NULL, E));
  INVALID("another service", peerq_transaction_ack(transaction, both[1], E));
  INVALID("another service", peerq_transaction_send(transaction, its_queue, "a", 1, NULL, E));
  peerq_topic* its_topic = NULL;
  OK(peerq_declare_topic(other, "events", NULL, &its_topic, E));
  INVALID("another service", peerq_transaction_publish(transaction, its_topic, "a", 1, NULL, E));
  peerq_topic_free(its_topic);
  peerq_message_free(both[1]);
  peerq_queue_free(its_queue);
  peerq_service_free(other);
}

static void open_handles(void) {
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_declare_queue(service, "jobs", WITH("visibility_timeout", "1h"), &queue, E));
  OK(peerq_declare_topic(service, "events", NULL, &topic, E));
  OK(peerq_topic_subscribe(topic, "jobs", NULL, NULL, E));
  OK(peerq_transaction_new(service, &transaction, E));
  send_text(queue, "held");
  message = next_message(queue);
}

/* No refused call had an effect. */
static void check_and_free_handles(void) {
  CHECK(counter(queue, "sent") == 1 && counter(queue, "in_flight") == 1 && body_is(message, "held"));
  INVALID("empty", peerq_transaction_commit(transaction, NULL, NULL, E));
  peerq_transaction_free(transaction);
  peerq_message_free(message);
  peerq_topic_free(topic);
  peerq_queue_free(queue);
  peerq_service_free(service);
}

void test_arguments(void) {
  open_handles();
  void* const record = (void*)peerq_message_fields(message);
  check_service_calls(NULL, "is null");
  check_service_calls(record, "is a handle of another type");
  check_message_calls(NULL, "is null");
  check_message_calls(record, "is a handle of another type");
  INVALID("'options' is a handle of another type", peerq_send(queue, "a", 1, record, NULL, E));
  check_queue_calls(NULL, NULL, "is null");
  check_queue_calls(record, NULL, "is a handle of another type");
  check_topic_handles(NULL, "is null");
  check_topic_handles(queue, "is a handle of another type");
  check_topic_values();
  check_management_values();
  check_accessors(NULL);
  check_accessors(queue);
  peerq_queue_free(NULL);
  peerq_queue_free(record);
  peerq_record_free(record);
  check_null_values();
  check_null_outputs();
  check_numbers();
  check_other_service();
  check_and_free_handles();
}

static void check_unknown_names(void) {
  const peerq_options* const typo = WITH("dealy", "5s");
  peerq_service* other = NULL;
  peerq_queue* opened = NULL;
  peerq_message* received = NULL;
  peerq_record* names = NULL;
  peerq_call* call = NULL;
  INVALID("a send has no option \"dealy\"; its options are delay, ",
          peerq_send(queue, "a", 1, typo, NULL, E));
  INVALID("dealy", peerq_open("other", typo, &other, E));
  INVALID("dealy", peerq_open_peer("other", typo, &other, E));
  INVALID("dealy", peerq_connect("shm:///absent", typo, &other, E));
  INVALID("dealy", peerq_declare_queue(service, "q", typo, &opened, E));
  INVALID("dealy", peerq_delete_queue(service, "jobs", typo, E));
  INVALID("dealy", peerq_list_queues(service, typo, &names, E));
  INVALID("dealy", peerq_send_batch(queue, bodies, sizes, &typo, 1, NULL, NULL, E));
  INVALID("dealy", peerq_send_start(queue, bodies, sizes, NULL, 1, typo, &call, E));
  INVALID("dealy", peerq_receive_start(queue, typo, &call, E));
  INVALID("dealy", peerq_settle(message, PEERQ_NACK, typo, E));
  INVALID("dealy", peerq_transaction_send(transaction, queue, "a", 1, typo, E));
  INVALID("dealy", peerq_transaction_commit(transaction, typo, NULL, E));
  check_queue_calls(queue, typo, "dealy");
  check_topic_calls(topic, typo, "dealy");
  INVALID("no option \"tag.a\"", peerq_send(queue, "a", 1, WITH("tag.a", "b"), NULL, E));
  INVALID("no option \"attribute\"", peerq_send(queue, "a", 1, WITH("attribute", "a=b"), NULL, E));
  INVALID("no option \"max_messages\"", peerq_receive(queue, WITH("max_messages", "2"), &received, E));
  INVALID("an ack has no option \"delay\"", peerq_settle(message, PEERQ_ACK, WITH("delay", "1s"), E));
}

void test_bad_options(void) {
  open_handles();
  check_unknown_names();
  peerq_service* other = NULL;
  peerq_queue* opened = NULL;
  peerq_results* results = NULL;
  INVALID("delay: '5'", peerq_send(queue, "a", 1, WITH("delay", "5"), NULL, E));
  INVALID("priority: '256'", peerq_send(queue, "a", 1, WITH("priority", "256"), NULL, E));
  INVALID("timeout", peerq_send(queue, "a", 1, WITH("timeout", "0s"), NULL, E));
  INVALID("deliver_at_ms", peerq_send(queue, "a", 1, WITH("deliver_at_ms", "1e18"), NULL, E));
  INVALID("both set", peerq_send(queue, "a", 1, WITH("delay", "1s", "deliver_at_ms", "1"), NULL, E));
  INVALID("attribute key", peerq_send(queue, "a", 1, WITH("attribute.", "b"), NULL, E));
  INVALID("keep_alive: 'maybe'", peerq_receive_batch(queue, WITH("keep_alive", "maybe"), &results, E));
  INVALID("max_messages", peerq_receive_batch(queue, WITH("max_messages", "4294967297"), &results, E));
  INVALID("needs the option visibility_timeout", peerq_settle(message, PEERQ_EXTEND, NULL, E));
  INVALID("visibility_timeout must be between 1ms and 12h, not 13h",
          peerq_declare_queue(service, "q", WITH("visibility_timeout", "13h"), &opened, E));
  INVALID("window: 'always'", peerq_declare_queue(service, "q", WITH("window", "always"), &opened, E));
  INVALID("log: 'loud'", peerq_open("other", WITH("log", "loud"), &other, E));
  peerq_options* const path = WITH("user", "a");
  OK(peerq_options_set_bytes(path, "key_file", "a\0b", 3, E));
  INVALID("key_file must not contain a zero byte", peerq_connect("shm:///absent", path, &other, E));
  check_and_free_handles();
}
