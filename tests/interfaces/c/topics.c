/* Topics, and the cancellation of a running job. */

#include "support.h"

static void check_description(peerq_service* service) {
  peerq_record* record = NULL;
  OK(peerq_list_topics(service, WITH("prefix", "or"), &record, E));
  CHECK(peerq_record_count(record) == 1 && is(peerq_record_name(record, 0), "orders"));
  peerq_record_free(record);
  OK(peerq_describe_topic(service, "orders", &record, E));
  CHECK(has(record, "type", "standard") && item_count(record, "subscriptions") == 1);
  const peerq_record* const mail = peerq_record_item(record, "subscriptions", 0);
  CHECK(has(mail, "queue", "mail") && item_count(mail, "subjects") == 2);
  CHECK(has(peerq_record_item(mail, "subjects", 1), "prefix", "sent,late"));
  CHECK(has(mail, "deduplication_mode", "window") && has(mail, "deduplication_window_ms", "300000"));
  CHECK(has(mail, "drops_oldest", "0") && peerq_record_get(record, "placement", NULL) == NULL);
  peerq_record_free(record);
}

/* The subscriber has room for one message. */
static void check_batch(peerq_topic* orders) {
  const void* const bodies[] = {"a", "b", "c", "d"};
  const size_t sizes[] = {1, 1, 1, 1};
  const peerq_options* const once = WITH("deduplication_id", "7");
  const peerq_options* const each[] = {once, once, WITH("subject", "other"), NULL};
  peerq_results* results = NULL;
  FAILS(PEERQ_QUEUE_FULL, "mail",
        peerq_publish_batch(orders, bodies, sizes, each, 4, WITH("subject", "paid.eu"), &results, E));
  CHECK(peerq_results_queues(results, 0) == 1 && !peerq_results_deduplicated(results, 0));
  CHECK(peerq_results_deduplicated(results, 1));
  CHECK(peerq_results_queues(results, 2) == 0 && peerq_results_error(results, 2) == NULL);
  CHECK(peerq_error_code(peerq_results_error(results, 3)) == PEERQ_QUEUE_FULL);
  peerq_results_free(results);
}

void test_topics(void) {
  peerq_service* service = NULL;
  peerq_topic* orders = NULL;
  peerq_queue* mail = NULL;
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_declare_topic(service, "orders", NULL, &orders, E));
  const peerq_options* const options =
      WITH("subjects", "paid.", "subjects", "sent,late", "max_messages", "2");
  OK(peerq_topic_subscribe(orders, "mail", options, &mail, E));
  check_description(service);
  peerq_service_free(service);

  size_t queues = 0;
  OK(peerq_publish(orders, "first", 5, WITH("subject", "paid.us"), &queues, E));
  CHECK(queues == 1);
  check_batch(orders);
  peerq_message* const message = next_message(mail);
  CHECK(body_is(message, "first") && is(field(message, "subject"), "paid.us"));
  peerq_message_free(message);
  peerq_queue_free(mail);

  for (int expected = 1; expected >= 0; --expected) {
    int removed = -1;
    OK(peerq_topic_unsubscribe(orders, "mail", &removed, E));
    CHECK(removed == expected);
  }
  const void* const body = "last";
  peerq_call* call = NULL;
  OK(peerq_publish_start(orders, &body, (const size_t[]){4}, NULL, 1, WITH("subject", "paid."), &call, E));
  peerq_topic_free(orders);
  peerq_results* const results = finish(call);
  CHECK(peerq_results_count(results) == 1 && peerq_results_queues(results, 0) == 0);
  peerq_results_free(results);
}

void test_cancel_running(void) {
  const peerq_options* const hour = WITH("visibility_timeout", "1h");
  peerq_queue* const jobs = open_queue("jobs", hour);
  send_text(jobs, "endless");
  peerq_message* const job = next_message(jobs);
  OK(peerq_settle(job, PEERQ_EXTEND, hour, E));
  CHECK(!peerq_message_cancelled(job));
  for (int expected = 1; expected >= 0; --expected) {
    int removed = -1;
    OK(peerq_queue_cancel_running(jobs, field(job, "id"), NULL, &removed, E));
    CHECK(removed == expected);
  }
  FAILS(PEERQ_MESSAGE_NOT_FOUND, "", peerq_settle(job, PEERQ_EXTEND, hour, E));
  CHECK(peerq_message_cancelled(job) && counter(jobs, "cancelled") == 1);
  peerq_message_free(job);
  peerq_queue_free(jobs);
}
