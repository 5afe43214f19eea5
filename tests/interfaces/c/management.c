/* Inspecting and managing messages, dead letters, schedules, groups and the service itself. */

#include <ctype.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "support.h"

/* Sends a message, and rejects it because of "no paper". */
static void fail_job(peerq_queue* queue, const char* body, char* id) {
  OK(peerq_send(queue, body, strlen(body), NULL, id, E));
  peerq_message* const message = next_message(queue);
  OK(peerq_settle(message, PEERQ_REJECT, WITH("reason", "no paper"), E));
  peerq_message_free(message);
}

static void check_pages(peerq_queue* queue) {
  peerq_record* page = NULL;
  OK(peerq_queue_list(queue, WITH("max_messages", "2"), &page, E));
  CHECK(item_count(page, "messages") == 2 && item_count(page, "others") == 0);
  const peerq_options* const rest = WITH("after", peerq_record_get(page, "next", NULL));
  peerq_record_free(page);
  OK(peerq_queue_list(queue, rest, &page, E));
  CHECK(item_count(page, "messages") == 1 && peerq_record_get(page, "next", NULL) == NULL);
  peerq_record_free(page);

  OK(peerq_queue_list(queue, WITH("status", "Parked", "with_body", "no"), &page, E));
  const peerq_record* item = peerq_record_item(page, "messages", 0);
  peerq_record_free((peerq_record*)item); /* It belongs to the page, so this does nothing. */
  CHECK(item_count(page, "messages") == 1 && has(item, "body", "") && has(item, "last_error", "no paper"));
  CHECK(has(item, "status", "parked") && has(peerq_record_item(item, "failures", 0), "cause", "rejected"));
  peerq_record_free(page);

  OK(peerq_queue_list(queue, WITH("status", "parked", "packed", "yes"), &page, E));
  const char* packed[2];
  CHECK(peerq_record_item_field(page, "messages", "packed", 2, packed, NULL) == 1 && packed[1] == NULL);
  CHECK(strstr(packed[0], "&status=parked&") != NULL && strstr(packed[0], "&failures=&failures.") != NULL);
  CHECK(peerq_record_count(peerq_record_item(page, "messages", 0)) == 2 && !strstr(packed[0], "&body="));
  peerq_record_free(page);

  OK(peerq_queue_peek(queue, NULL, &page, E));
  item = peerq_record_item(page, "messages", 0);
  size_t size = 0;
  const char* const body = peerq_record_get(item, "body", &size);
  CHECK(item_count(page, "messages") == 1 && size == 3 && memcmp(body, "a\0b", 3) == 0);
  CHECK(has(item, "attribute.Kind", "binary") && peerq_record_get(item, "due_at_ms", NULL) == NULL);
  peerq_record_free(page);
}

void test_inspecting(void) {
  peerq_queue* const queue = open_queue("jobs", WITH("visibility_timeout", "1h"));
  char parked[PEERQ_ID_SIZE];
  char id[PEERQ_ID_SIZE];
  fail_job(queue, "parked", parked);
  OK(peerq_send(queue, "later", 5, WITH("delay", "1h"), id, E));
  OK(peerq_send(queue, "a\0b", 3, WITH("attribute.Kind", "binary"), NULL, E));
  check_pages(queue);

  char uuid[40];
  snprintf(uuid, sizeof uuid, "%.8s-%.4s-%.4s-%.4s-%.12s", id, id + 8, id + 12, id + 16, id + 20);
  for (char* c = uuid; *c != '\0'; ++c) *c = (char)toupper(*c);
  peerq_record* message = NULL;
  peerq_record* why = NULL;
  OK(peerq_queue_get(queue, uuid, WITH("timeout", WAIT_LIMIT), &message, E));
  CHECK(has(message, "id", id) && has(message, "body", "later") && has(message, "is_dead_letter", "0"));
  OK(peerq_queue_explain(queue, id, NULL, &why, E));
  const peerq_record* const hold = peerq_record_item(why, "holds", 0);
  CHECK(has(hold, "kind", "delayed") && has(hold, "until_ms", peerq_record_get(message, "due_at_ms", NULL)));
  CHECK(strstr(peerq_record_get(why, "text", NULL), "delayed until") != NULL);
  peerq_record_free(why);
  peerq_record_free(message);

  for (int expected = 1; expected >= 0; --expected) {
    int removed = -1;
    OK(peerq_queue_cancel(queue, id, NULL, &removed, E));
    CHECK(removed == expected);
  }
  FAILS(PEERQ_MESSAGE_NOT_FOUND, "", peerq_queue_get(queue, id, NULL, &message, E));
  uint64_t kicked = 0;
  const char* ids[1001];
  for (int i = 0; i < 1000; ++i) ids[i] = id;
  ids[1000] = parked;
  OK(peerq_queue_kick(queue, ids, 1001, NULL, &kicked, E));
  CHECK(kicked == 1 && counter(queue, "ready") == 2);
  for (int i = 0; i < 3; ++i) fail_job(queue, "parked", NULL);
  OK(peerq_queue_kick_all(queue, WITH("max_messages", "2"), &kicked, E));
  CHECK(kicked == 2 && counter(queue, "parked") == 1);
  peerq_queue_free(queue);
}

static void check_early_retries(void) {
  peerq_queue* const queue = open_queue("slow", NULL);
  char id[PEERQ_ID_SIZE];
  for (int i = 0; i < 3; ++i) {
    OK(peerq_send(queue, "job", 3, NULL, id, E));
    peerq_message* const message = next_message(queue);
    OK(peerq_settle(message, PEERQ_NACK, WITH("delay", "1h"), E));
    peerq_message_free(message);
  }
  uint64_t retried = 0;
  OK(peerq_queue_retry_now(queue, (const char* const[]){id}, 1, NULL, &retried, E));
  CHECK(retried == 1 && counter(queue, "ready") == 1);
  OK(peerq_queue_retry_all_now(queue, NULL, &retried, E));
  CHECK(retried == 2 && counter(queue, "ready") == 3);
  peerq_queue_free(queue);
}

void test_dead_letters(void) {
  check_early_retries();
  peerq_queue* const failed = open_queue("failed", NULL);
  peerq_queue* const jobs = open_queue("jobs", WITH("dead_letter_queue", "failed", "max_receives", "5"));
  char id[PEERQ_ID_SIZE];
  for (int i = 0; i < 4; ++i) fail_job(jobs, "print", id);
  peerq_record* record = NULL;
  OK(peerq_queue_get(failed, id, NULL, &record, E));
  CHECK(has(record, "is_dead_letter", "1") && has(record, "source_queue", "jobs"));
  peerq_record_free(record);
  FAILS(PEERQ_QUEUE_NOT_FOUND, "",
        peerq_queue_retry_dead_letter(failed, id, WITH("target", "x"), &record, E));
  OK(peerq_queue_retry_dead_letter(failed, id, NULL, &record, E));
  peerq_message* message = next_message(jobs);
  CHECK(has(record, "queue", "jobs") && has(record, "id", field(message, "id")) && body_is(message, "print"));
  OK(peerq_settle(message, PEERQ_ACK, NULL, E));
  peerq_message_free(message);
  peerq_record_free(record);

  OK(peerq_queue_redrive_status(failed, NULL, &record, E));
  CHECK(record == NULL);
  uint64_t count = 1;
  OK(peerq_queue_redrive_dry_run(failed, WITH("causes", "attempts"), &count, E));
  CHECK(count == 0);
  CHECK(peerq_queue_redrive(failed, WITH("source", ""), NULL) == PEERQ_INVALID_ARGUMENT);
  CHECK(peerq_queue_redrive(failed, WITH("target", ""), NULL) == PEERQ_INVALID_ARGUMENT);
  CHECK(peerq_queue_redrive(failed, WITH("causes", ""), NULL) == PEERQ_INVALID_ARGUMENT);
  OK(peerq_queue_redrive_dry_run(failed, WITH("causes", "time-to-live, rejected", "source", "jobs"), &count,
                                 E));
  CHECK(count == 3);

  /* The redrive waits at the full target, so it is still running when it is stopped. */
  peerq_queue* const small = open_queue("small", WITH("max_messages", "1"));
  OK(peerq_queue_redrive(failed, WITH("target", "small", "rate", "600/m"), E));
  message = next_message(small);
  CHECK(has(peerq_record_item(peerq_message_fields(message), "failures", 0), "error", "no paper"));
  OK(peerq_queue_stop_redrive(failed, NULL, E));
  OK(peerq_queue_redrive_status(failed, NULL, &record, E));
  CHECK(has(record, "moved", "1") && has(record, "stopped", "1") && has(record, "rate", "10"));
  peerq_record_free(record);
  peerq_message_free(message);
  peerq_queue_free(small);
  peerq_queue_free(jobs);
  peerq_queue_free(failed);
}

void test_schedules(void) {
  peerq_queue* const queue = open_queue("jobs", NULL);
  OK(peerq_queue_put_schedule(queue, "tick", "every 1s", "tick", 4, WITH("priority", "7"), E));
  peerq_message* const message = next_message(queue);
  CHECK(body_is(message, "tick") && is(field(message, "priority"), "7"));
  peerq_message_free(message);
  OK(peerq_queue_put_schedule(queue, "report", "0 3 * * *", NULL, 0,
                              WITH("zone", "Europe/Berlin", "missed", "all"), E));
  for (int expected = 1; expected >= 0; --expected) {
    int removed = -1;
    OK(peerq_queue_remove_schedule(queue, "tick", NULL, &removed, E));
    CHECK(removed == expected);
  }
  peerq_record* all = NULL;
  OK(peerq_queue_schedules(queue, NULL, &all, E));
  const peerq_record* const report = peerq_record_item(all, "schedules", 0);
  CHECK(item_count(all, "schedules") == 1 && has(report, "name", "report") && has(report, "missed", "all"));
  CHECK(has(report, "zone", "Europe/Berlin") && peerq_record_get(report, "next_ms", NULL) != NULL);
  peerq_record_free(all);
  peerq_queue_free(queue);
}

void test_groups(void) {
  peerq_queue* const queue = open_queue("orders", WITH("type", "fifo"));
  OK(peerq_send(queue, "1", 1, WITH("group_id", "a"), NULL, E));
  OK(peerq_send(queue, "2", 1, WITH("group_id", "b"), NULL, E));
  OK(peerq_queue_pause_group(queue, "a", 1, NULL, E));
  OK(peerq_queue_park_group(queue, "b", 1, NULL, E));
  CHECK(counter(queue, "held") == 2);
  const peerq_options* const filters[] = {WITH("state", "parked"), WITH("after", "a")};
  for (int i = 0; i < 2; ++i) {
    peerq_record* page = NULL;
    OK(peerq_queue_list_groups(queue, filters[i], &page, E));
    const peerq_record* const group = peerq_record_item(page, "groups", 0);
    CHECK(item_count(page, "groups") == 1 && has(group, "group_id", "b") && has(group, "parked", "1"));
    peerq_record_free(page);
  }
  OK(peerq_queue_resume_group(queue, "a", 1, NULL, E));
  OK(peerq_queue_resume_parked_group(queue, "b", 1, NULL, E));
  CHECK(counter(queue, "held") == 0);
  peerq_message* message = next_message(queue);
  peerq_results* results = NULL;
  OK(peerq_settle_batch(&message, 1, PEERQ_REJECT, NULL, &results, E));
  CHECK(has(peerq_results_record(results, 0), "group_parked", "1") && counter(queue, "held") == 1);
  OK(peerq_queue_park_group(queue, "c", 1, NULL, E));
  uint64_t resumed = 0;
  OK(peerq_queue_resume_parked_groups(queue, NULL, &resumed, E));
  CHECK(resumed == 1 && counter(queue, "parked_groups") == 1);
  OK(peerq_queue_resume_parked_groups(queue, WITH("all_groups", "true"), &resumed, E));
  CHECK(resumed == 1 && counter(queue, "parked_groups") == 0);
  peerq_results_free(results);
  peerq_message_free(message);
  peerq_queue_free(queue);
}

static void check_monitoring(peerq_service* service) {
  peerq_record* record = NULL;
  for (int tries = 0; !has(record, "ready", "1"); ++tries) {
    pause_after(tries);
    peerq_record_free(record);
    OK(peerq_readiness(service, &record, E));
  }
  CHECK(has(record, "alive", "1") && has(record, "reason", ""));
  peerq_record_free(record);
  OK(peerq_metrics(service, NULL, &record, E));
  const peerq_record* const jobs = peerq_record_item(record, "queues", 0);
  CHECK(has(jobs, "name", "jobs") && has(jobs, "ready", "1") && has(record, "totals.ready", "1"));
  CHECK(has(record, "disk.refusals", "0") && item_count(record, "send_latency.buckets") == 17);
  CHECK(item_count(record, "checkpoint_latency.buckets") == 17);
  peerq_record_free(record);
  OK(peerq_metrics(service, WITH("max_queues", "0"), &record, E));
  CHECK(item_count(record, "queues") == 0 && has(record, "queues_omitted", "1"));
  peerq_record_free(record);
  OK(peerq_confirm_clock(service, E));
}

/* Returns a backup that has begun to write the directory "slow", and would need hours. */
static peerq_call* start_slow_backup(peerq_service* service) {
  peerq_call* call = NULL;
  OK(peerq_backup_start(service, "slow", WITH("bytes_per_second", "1"), &call, E));
  for (int tries = 0; access("slow", F_OK) != 0; ++tries) {
    CHECK(!peerq_call_wait(call, 0));
    pause_after(tries);
  }
  return call;
}

/* Closes and frees the service. */
static void check_administration(peerq_service* service) {
  peerq_queue* queue = NULL;
  OK(peerq_declare_queue(service, "jobs", NULL, &queue, E));
  send_text(queue, "saved");
  peerq_queue_free(queue);
  check_monitoring(service);

  peerq_record* summary = NULL;
  OK(peerq_backup(service, "first", NULL, &summary, E));
  CHECK(peerq_record_get(summary, "bytes", NULL) != NULL);
  peerq_record_free(summary);
  INVALID("first", peerq_backup(service, "first", NULL, &summary, E));
  peerq_call* call = NULL;
  OK(peerq_backup_start(service, "second", WITH("check", "no"), &call, E));
  peerq_results* const results = finish(call);
  CHECK(peerq_record_get(peerq_results_record(results, 0), "bytes", NULL) != NULL &&
        access("second", F_OK) == 0);
  peerq_results_free(results);

  call = start_slow_backup(service);
  peerq_call_cancel(call);
  FAILS(PEERQ_CANCELLED, "", peerq_call_finish(call, NULL, E));
  CHECK(access("slow", F_OK) != 0);
  peerq_call_free(call);

  call = start_slow_backup(service);
  OK(peerq_close_within(service, wait_limit_ms, E));
  CHECK(peerq_call_finish(call, NULL, NULL) != PEERQ_OK && access("slow", F_OK) != 0);
  peerq_call_free(call);
  FAILS(PEERQ_CLOSED, "", peerq_confirm_clock(service, E));
  peerq_service_free(service);
}

void test_directory_administration(void) {
  peerq_service* service = NULL;
  OK(peerq_open("data", NULL, &service, E));
  check_administration(service);
}

/* Options of a peer that forms a cluster by itself. */
static peerq_options* peer_options(void) {
  char here[256];
  char address[300];
  CHECK(getcwd(here, sizeof here) != NULL);
  snprintf(address, sizeof address, "shm://%s/peer.sock", here);
  OK(peerq_create_key("key", E));
  return WITH("address", address, "peers", address, "key_file", "key");
}

void test_peer_administration(void) {
  peerq_service* service = NULL;
  OK(peerq_open_peer("peer", peer_options(), &service, E));
  check_administration(service);
}

static int is_readable(const peerq_log* log) {
  struct pollfd readable = {peerq_log_fd(log), POLLIN, 0};
  return poll(&readable, 1, 0) == 1;
}

/* Reads the log, and returns whether it had an informational line from `source` that contains `text`. */
static int has_logged(peerq_log* log, const char* source, const char* text, const char* services) {
  peerq_record* read = NULL;
  CHECK(is_readable(log));
  OK(peerq_log_read(log, &read, E));
  CHECK(has(read, "services", services) && has(read, "dropped", "0"));
  int found = 0;
  for (size_t i = 0; i < item_count(read, "lines"); ++i) {
    const peerq_record* const line = peerq_record_item(read, "lines", i);
    if (strstr(peerq_record_get(line, "text", NULL), text) == NULL) continue;
    found = has(line, "level", "info") && has(line, "source", source);
  }
  peerq_record_free(read);
  return found;
}

/* Each confirmation of the clock writes a line to the audit log. */
static void check_full_log(peerq_service* service, peerq_log* log) {
  for (int i = 0; i < 1001; ++i) OK(peerq_confirm_clock(service, E));
  peerq_record* read = NULL;
  OK(peerq_log_read(log, &read, E));
  CHECK(item_count(read, "lines") == 1000 && strtol(peerq_record_get(read, "dropped", NULL), NULL, 10) >= 1);
  peerq_record_free(read);
  OK(peerq_confirm_clock(service, E));
  CHECK(has_logged(log, "two lines", "confirm the clock", "1"));
}

void test_log(void) {
  peerq_log* log = NULL;
  peerq_service* service = NULL;
  OK(peerq_log_new(WITH("level", "info"), &log, E));
  CHECK(!is_readable(log));
  peerq_options* const options = WITH("log", "none");
  OK(peerq_options_set_log(options, log, E));
  OK(peerq_open("two\nlines", options, &service, E));
  CHECK(has_logged(log, "two lines", "two lines: created", "1"));
  check_full_log(service, log);
  OK(peerq_close_within(service, wait_limit_ms, E));
  CHECK(!has_logged(log, "two lines", "created", "0") && !is_readable(log));
  peerq_service_free(service);

  peerq_options* const lonely = peer_options();
  char absent[300];
  snprintf(absent, sizeof absent, "shm:///proc/%d/cwd/absent.sock", (int)getpid());
  OK(peerq_options_set(lonely, "peers", absent, E));
  OK(peerq_options_set(lonely, "forming_timeout", "100ms", E));
  OK(peerq_options_set_log(lonely, log, E));
  FAILS(PEERQ_TIMEOUT, "", peerq_open_peer("peer", lonely, &service, E));
  CHECK(has_logged(log, "peer", "waiting for the other peers", "0"));

  /* The options outlive their log. */
  peerq_log_free(log);
  OK(peerq_open("data", options, &service, E));
  peerq_service_free(service);

  OK(peerq_log_new(NULL, &log, E));
  OK(peerq_options_set_log(options, log, E));
  OK(peerq_open("data", options, &service, E));
  peerq_service_free(service);
  CHECK(!has_logged(log, "data", "opened", "0"));
  peerq_log_free(log);
}
