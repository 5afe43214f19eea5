/* Calls in the background, leases that are kept alive, threads, and the lifetimes of handles. */

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "support.h"

static const void* const two_bodies[] = {"a", "b"};
static const size_t two_sizes[] = {1, 1};

static int becomes_readable(const peerq_call* call, int timeout_ms) {
  struct pollfd readable = {peerq_call_fd(call), POLLIN, 0};
  return poll(&readable, 1, timeout_ms) == 1 && readable.revents == POLLIN;
}

void test_quick_calls(void) {
  peerq_queue* const queue = open_queue("jobs", WITH("visibility_timeout", "1h", "max_message_size", "1"));
  peerq_call* call = NULL;
  char id[PEERQ_ID_SIZE];
  for (int i = 0; i < 2; ++i) {
    int deduplicated = -1;
    OK(peerq_send_quick(queue, "a", 1, WITH("deduplication_id", "1"), id, &deduplicated, wait_limit_ms, &call,
                        E));
    CHECK(call == NULL && deduplicated == i);
  }
  FAILS(PEERQ_MESSAGE_TOO_LARGE, "",
        peerq_send_quick(queue, "ab", 2, NULL, NULL, NULL, wait_limit_ms, &call, E));
  INVALID("'wait_ms' is negative", peerq_send_quick(queue, "a", 1, NULL, NULL, NULL, -1, &call, E));

  peerq_message* message = NULL;
  const void* body = NULL;
  size_t size = 0;
  OK(peerq_receive_quick(queue, NULL, &message, &body, &size, wait_limit_ms, &call, E));
  CHECK(call == NULL && size == 1 && *(const char*)body == 'a' && is(field(message, "id"), id));
  OK(peerq_settle_quick(message, PEERQ_ACK, NULL, wait_limit_ms, &call, E));
  CHECK(call == NULL && counter(queue, "deleted") == 1);
  peerq_message_free(message);
  OK(peerq_receive_quick(queue, NULL, &message, &body, &size, wait_limit_ms, &call, E));
  CHECK(call == NULL && message == NULL && body == NULL && size == 0);

  peerq_call* receive = NULL;
  peerq_results* results = NULL;
  OK(peerq_receive_quick(queue, WITH("wait", "1h"), &message, NULL, NULL, 1, &receive, E));
  CHECK(receive != NULL && message == NULL && !becomes_readable(receive, 0));
  OK(peerq_send_quick(queue, "b", 1, NULL, NULL, NULL, 0, &call, E));
  CHECK(becomes_readable(call, wait_limit_ms) && becomes_readable(receive, wait_limit_ms));
  OK(peerq_call_finish(receive, &results, E));
  CHECK(peerq_results_count(results) == 1);
  peerq_results_free(results);
  peerq_call_free(receive);
  peerq_call_free(call);
  peerq_queue_free(queue);
}

/* A flush makes a worker's deletes durable, and returns its window unseen. */
static void check_worker(void) {
  peerq_queue* const queue = open_queue("quick", WITH("visibility_timeout", "1h"));
  for (char body[] = "a"; *body <= 'z'; ++*body) send_text(queue, body);
  peerq_consumer* consumer = NULL;
  peerq_message* message = NULL;
  peerq_call* call = NULL;
  INVALID("prefetch needs the option worker", peerq_consumer_new(queue, WITH("prefetch", "5"), &consumer, E));
  OK(peerq_consumer_new(queue, WITH("worker", "1", "prefetch", "5"), &consumer, E));
  for (char body[] = "a"; *body < 'u'; ++*body) {
    OK(peerq_consumer_next(consumer, &message, NULL, NULL, wait_limit_ms, &call, E));
    CHECK(body_is(message, body));
    if (*body % 2 == 0 || peerq_consumer_try_ack_later(consumer, message) == 0)
      OK(peerq_consumer_ack_later(consumer, message, wait_limit_ms, &call, E));
    peerq_message_free(message);
  }
  OK(peerq_consumer_flush(consumer, wait_limit_ms, &call, E));
  /* Another service does not flush by itself. */
  peerq_queue* const observed = open_queue("quick", NULL);
  CHECK(call == NULL && counter(observed, "deleted") == 20 && counter(observed, "in_flight") == 0);
  message = next_message(observed);
  CHECK(body_is(message, "u") && is(field(message, "receive_count"), "1"));
  peerq_message_free(message);
  peerq_consumer_free(consumer);
  peerq_queue_free(observed);
  peerq_queue_free(queue);
}

/* Each job's sends are stored with its delete, and one transaction serves all jobs. */
static void check_returned_sends(void) {
  peerq_service *service = NULL, *other = NULL;
  peerq_queue *first = NULL, *second = NULL;
  peerq_transaction *sends = NULL, *foreign = NULL;
  peerq_consumer* consumer = NULL;
  peerq_message* message = NULL;
  peerq_call* call = NULL;
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_open("other", NULL, &other, E));
  OK(peerq_declare_queue(service, "first", WITH("visibility_timeout", "1h"), &first, E));
  OK(peerq_declare_queue(service, "second", NULL, &second, E));
  OK(peerq_send_batch(first, two_bodies, two_sizes, NULL, 2, NULL, NULL, E));
  OK(peerq_transaction_new(service, &sends, E));
  OK(peerq_transaction_new(other, &foreign, E));
  OK(peerq_consumer_new(first, NULL, &consumer, E));
  for (int i = 0; i < 2; ++i) {
    OK(peerq_consumer_next(consumer, &message, NULL, NULL, wait_limit_ms, &call, E));
    OK(peerq_transaction_send(sends, second, peerq_message_body(message, NULL), 1, NULL, E));
    INVALID("another service", peerq_consumer_ack_and(consumer, message, foreign, E));
    OK(peerq_consumer_ack_and(consumer, message, sends, E));
    INVALID("not the last", peerq_consumer_ack_and(consumer, message, NULL, E));
    peerq_message_free(message);
  }
  OK(peerq_consumer_flush(consumer, wait_limit_ms, &call, E));
  CHECK(call == NULL && counter(first, "deleted") == 2 && counter(second, "ready") == 2);
  message = next_message(second);
  CHECK(body_is(message, "a"));
  peerq_message_free(message);
  peerq_consumer_free(consumer);
  peerq_transaction_free(foreign);
  peerq_transaction_free(sends);
  peerq_queue_free(second);
  peerq_queue_free(first);
  peerq_service_free(other);
  peerq_service_free(service);
}

/* A loop is stopped while its job waits for room. A later flush must wait for the job's return. */
static void check_stop_of_held_back_stage(void) {
  peerq_service* service = NULL;
  peerq_queue *jobs = NULL, *full = NULL;
  peerq_transaction* sends = NULL;
  peerq_consumer* consumer = NULL;
  peerq_message* message = NULL;
  peerq_call* call = NULL;
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_declare_queue(service, "stage", WITH("visibility_timeout", "1h"), &jobs, E));
  OK(peerq_declare_queue(service, "full", WITH("max_messages", "1", "overflow", "block"), &full, E));
  peerq_queue* const observed = open_queue("stage", NULL);
  send_text(jobs, "job");
  send_text(full, "old");
  OK(peerq_transaction_new(service, &sends, E));
  OK(peerq_transaction_send(sends, full, "new", 3, NULL, E));
  OK(peerq_consumer_new(jobs, WITH("worker", "true"), &consumer, E));
  OK(peerq_consumer_next(consumer, &message, NULL, NULL, wait_limit_ms, &call, E));
  OK(peerq_consumer_ack_and(consumer, message, sends, E));
  peerq_message_free(message);
  OK(peerq_consumer_next(consumer, &message, NULL, NULL, 0, &call, E));
  CHECK(call != NULL && !becomes_readable(call, 120));
  peerq_call_free(call);
  peerq_consumer_free(consumer);
  OK(peerq_consumer_new(jobs, WITH("worker", "true"), &consumer, E));
  OK(peerq_consumer_flush(consumer, wait_limit_ms, &call, E));
  CHECK(counter(observed, "ready") == 1);
  peerq_consumer_free(consumer);
  peerq_transaction_free(sends);
  peerq_queue_free(observed);
  peerq_queue_free(full);
  peerq_queue_free(jobs);
  peerq_service_free(service);
}

/* Checks the size of the next batch and the body of its first message, and takes only that one. */
static peerq_message* first_of_batch(peerq_consumer* consumer, size_t size, const char* body,
                                     peerq_results** batch) {
  peerq_call* call = NULL;
  OK(peerq_consumer_next_batch(consumer, batch, wait_limit_ms, &call, E));
  CHECK(call == NULL && peerq_results_count(*batch) == size);
  peerq_message* const first = peerq_results_take_message(*batch, 0);
  CHECK(body_is(first, body) && peerq_message_receive_count(first) == 1);
  return first;
}

static void check_batches_of_jobs(void) {
  peerq_queue* const queue = open_queue("rows", WITH("visibility_timeout", "1h", "retry_base", "1h"));
  for (char body[] = "a"; *body <= 'd'; ++*body) send_text(queue, body);
  peerq_consumer* consumer = NULL;
  peerq_results* batch = NULL;
  peerq_message* first = NULL;
  peerq_call* call = NULL;
  INVALID("batch_size", peerq_consumer_new(queue, WITH("batch_size", "1001"), &consumer, E));
  OK(peerq_consumer_new(queue, NULL, &consumer, E));
  INVALID("the option batch_size", peerq_consumer_next_batch(consumer, &batch, 1, &call, E));
  peerq_consumer_free(consumer);
  OK(peerq_consumer_new(queue, WITH("batch_size", "2"), &consumer, E));
  INVALID("takes batches", peerq_consumer_next(consumer, &first, NULL, NULL, 1, &call, E));

  first = first_of_batch(consumer, 2, "a", &batch);
  OK(peerq_results_borrow_messages(batch, 2, NULL, NULL, NULL, E));
  for (char body[] = "a"; *body <= 'c'; ++*body) {
    if (*body == 'c') OK(peerq_consumer_ack(consumer, first, wait_limit_ms, &call, E));
    OK(peerq_consumer_fail_batch(consumer, first, WITH("reason", "bad row"), E));
    peerq_message_free(first);
    peerq_results_free(batch);
    first = first_of_batch(consumer, *body == 'c' ? 2 : 1, body, &batch);
  }
  /* "d" was never taken, so it is released instead of being deleted with its batch. */
  INVALID("neither taken nor borrowed", peerq_consumer_ack_and(consumer, first, NULL, E));
  INVALID("neither taken nor borrowed", peerq_consumer_fail_batch(consumer, first, NULL, E));
  peerq_results_free(batch);
  OK(peerq_consumer_ack_and(consumer, first, NULL, E));
  peerq_message_free(first);
  OK(peerq_consumer_flush(consumer, wait_limit_ms, &call, E));
  await_counter(queue, "ready", 1);
  CHECK(counter(queue, "deleted") == 2 && counter(queue, "delayed") == 1);
  peerq_consumer_free(consumer);
  peerq_queue_free(queue);
}

void test_consumer(void) {
  check_worker();
  check_returned_sends();
  check_stop_of_held_back_stage();
  check_batches_of_jobs();
  peerq_queue* const queue = open_queue("jobs", WITH("visibility_timeout", "1h"));
  for (char body[] = "a"; *body <= 'z'; ++*body) send_text(queue, body);
  peerq_consumer* consumer = NULL;
  peerq_message* message = NULL;
  peerq_call* call = NULL;
  INVALID("has no option", peerq_consumer_new(queue, WITH("max_messages", "2"), &consumer, E));
  OK(peerq_consumer_new(queue, NULL, &consumer, E));
  for (char body[] = "a"; *body < 'z'; ++*body) {
    OK(peerq_consumer_next(consumer, &message, NULL, NULL, wait_limit_ms, &call, E));
    CHECK(body_is(message, body) && is(field(message, "receive_count"), "1"));
    /* Some acks are still running when the loop asks for the next message. */
    OK(peerq_consumer_ack(consumer, message, *body % 6 == 0 && *body < 'u' ? 0 : wait_limit_ms, &call, E));
    peerq_call_free(call);
    peerq_message_free(message);
    if (*body == 'j') sleep_ms(50);
  }
  peerq_consumer_free(consumer);
  message = next_message(queue);
  CHECK(body_is(message, "z") && is(field(message, "receive_count"), "1") && counter(queue, "deleted") == 25);
  peerq_message_free(message);
  peerq_queue_free(queue);
}

/* Handles five messages, and returns the consumer. On a quiet machine it then holds the next one, if it may.
 */
static peerq_consumer* consume_five(peerq_queue* queue) {
  peerq_consumer* consumer = NULL;
  OK(peerq_consumer_new(queue, NULL, &consumer, E));
  for (int i = 0; i < 5; ++i) {
    peerq_message* message = NULL;
    peerq_call* call = NULL;
    OK(peerq_consumer_next(consumer, &message, NULL, NULL, wait_limit_ms, &call, E));
    OK(peerq_consumer_ack(consumer, message, wait_limit_ms, &call, E));
    peerq_message_free(message);
  }
  return consumer;
}

static void check_last_attempt_is_left(void) {
  peerq_queue* const queue = open_queue("limited", WITH("visibility_timeout", "1h", "max_receives", "2"));
  send_text(queue, "last");
  peerq_message* last = next_message(queue);
  OK(peerq_settle(last, PEERQ_NACK, WITH("delay", "0s"), E));
  peerq_message_free(last);
  for (int i = 0; i < 5; ++i) OK(peerq_send(queue, "a", 1, WITH("priority", "9"), NULL, E));
  peerq_consumer_free(consume_five(queue));
  last = next_message(queue);
  CHECK(body_is(last, "last") && is(field(last, "attempt"), "2"));
  peerq_message_free(last);
  peerq_queue_free(queue);
}

/* A receive, a receive from several queues and a close each release the message that a consumer holds. */
void test_receive_ahead(void) {
  check_last_attempt_is_left();
  peerq_service* service = NULL;
  peerq_queue* queue = NULL;
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_declare_queue(service, "jobs", WITH("visibility_timeout", "1h"), &queue, E));
  enum { by_receive, by_receive_from, by_close };
  for (int way = by_receive; way <= by_close; ++way) {
    for (int i = 0; i < 6; ++i) send_text(queue, "a");
    peerq_consumer* const consumer = consume_five(queue);
    if (way == by_close) {
      OK(peerq_close(service, E));
      peerq_queue_free(queue);
      queue = open_queue("jobs", NULL);
    }
    peerq_call* call = NULL;
    if (way == by_receive_from) {
      OK(peerq_receive_from_start(&queue, NULL, 1, WITH("wait", "1h"), &call, E));
    } else {
      OK(peerq_receive_start(queue, WITH("wait", "1h"), &call, E));
    }
    peerq_consumer_free(consumer);
    peerq_results* const results = finish(call);
    peerq_message* const message = peerq_results_take_message(results, 0);
    CHECK(is(field(message, "receive_count"), "1"));
    peerq_message_free(message);
    peerq_results_free(results);
  }
  peerq_queue_free(queue);
  peerq_service_free(service);
}

void test_calls(void) {
  peerq_queue* const queue = open_queue("jobs", WITH("visibility_timeout", "1h", "max_message_size", "1"));
  peerq_call* receive = NULL;
  peerq_call* call = NULL;
  peerq_results* results = NULL;
  OK(peerq_receive_start(queue, WITH("wait", "1h", "max_messages", "2"), &receive, E));
  CHECK(peerq_call_wait(receive, 20) == 0 && !becomes_readable(receive, 0));

  OK(peerq_send_start(queue, two_bodies, two_sizes, NULL, 2, NULL, &call, E));
  OK(peerq_call_finish(call, &results, E));
  CHECK(peerq_results_count(results) == 2 && peerq_results_id(results, 1) != NULL);
  peerq_results_free(results);
  INVALID("finished already", peerq_call_finish(call, NULL, E));
  peerq_call_free(call);

  CHECK(becomes_readable(receive, wait_limit_ms) && peerq_call_wait(receive, -1) == 1);
  INVALID("'results' is null", peerq_call_finish(receive, NULL, E));
  OK(peerq_call_finish(receive, &results, E));
  peerq_call_free(receive);
  peerq_message* const taken[] = {peerq_results_take_message(results, 0),
                                  peerq_results_take_message(results, 1)};
  peerq_results_free(results);
  CHECK(body_is(taken[0], "a") && body_is(taken[1], "b"));

  OK(peerq_settle_start(taken, 2, PEERQ_NACK, WITH("delay", "1h"), &call, E));
  peerq_message_free(taken[0]);
  peerq_message_free(taken[1]);
  CHECK(peerq_call_wait(call, wait_limit_ms) == 1);
  peerq_call_cancel(call); /* too late to matter */
  OK(peerq_call_finish(call, NULL, E));
  peerq_call_free(call);
  CHECK(counter(queue, "delayed") == 2);

  OK(peerq_send_start(queue, (const void* const[]){"too long"}, (const size_t[]){8}, NULL, 1, NULL, &call,
                      E));
  FAILS(PEERQ_MESSAGE_TOO_LARGE, "", peerq_call_finish(call, &results, E));
  CHECK(peerq_error_code(peerq_results_error(results, 0)) == PEERQ_MESSAGE_TOO_LARGE);
  peerq_results_free(results);
  peerq_call_free(call);
  peerq_queue_free(queue);
}

void test_cancelling(void) {
  peerq_queue* const queue =
      open_queue("jobs", WITH("visibility_timeout", "1h", "max_messages", "1", "overflow", "block"));
  const peerq_options* const waiting = WITH("wait", "1h", "keep_alive", "true");
  peerq_call* call = NULL;
  peerq_results* results = NULL;
  OK(peerq_receive_start(queue, waiting, &call, E));
  peerq_call_cancel(call);
  CHECK(becomes_readable(call, 0));
  FAILS(PEERQ_CANCELLED, "", peerq_call_finish(call, &results, E));
  peerq_call_free(call);

  /* The message arrives before the cancellation, and then at any time around it. */
  send_text(queue, "job");
  for (int round = 0; round < 20; ++round) {
    OK(peerq_receive_start(queue, waiting, &call, E));
    CHECK(peerq_call_wait(call, round == 0 ? wait_limit_ms : round % 3) == 1 || round > 0);
    if (round % 2 == 0) {
      peerq_call_cancel(call);
      FAILS(PEERQ_CANCELLED, "", peerq_call_finish(call, &results, E));
    }
    peerq_call_free(call);
  }
  peerq_message* const message = next_message(queue);
  CHECK(body_is(message, "job") && is(field(message, "receive_count"), "1"));
  peerq_message_free(message);

  OK(peerq_send_start(queue, two_bodies, two_sizes, NULL, 1, NULL, &call, E)); /* waits for space */
  CHECK(peerq_call_wait(call, 20) == 0);
  peerq_call_cancel(call);
  const int code = peerq_call_finish(call, NULL, E);
  CHECK(peerq_error_happened(last_error) == PEERQ_HAPPENED_UNKNOWN);
  FAILS(PEERQ_OUTCOME_UNKNOWN, "may still take effect", code);
  peerq_call_free(call);
  peerq_queue_free(queue);
}

/* On a stalled machine a short lease can end before its extension, so a longer one is tried then. */
static peerq_message* outlive_lease(peerq_queue* queue) {
  for (long lease_ms = 400; lease_ms < 20000; lease_ms *= 3) {
    char lease[32];
    snprintf(lease, sizeof lease, "%ldms", lease_ms);
    peerq_call* call = NULL;
    peerq_results* results = NULL;
    OK(peerq_receive_start(queue, WITH("wait", WAIT_LIMIT, "keep_alive", "on", "visibility_timeout", lease),
                           &call, E));
    CHECK(peerq_call_wait(call, wait_limit_ms) == 1);
    sleep_ms(lease_ms * 3 / 2); /* before the caller has even taken the message */
    OK(peerq_call_finish(call, &results, E));
    peerq_message* const message = peerq_results_take_message(results, 0);
    peerq_results_free(results);
    peerq_call_free(call);
    sleep_ms(lease_ms * 3 / 2);
    if (peerq_message_lease_left_ms(message) > 0 && counter(queue, "in_flight") == 1) return message;
    peerq_message_free(message);
  }
  return NULL;
}

void test_keep_alive(void) {
  peerq_queue* const queue = open_queue("jobs", NULL);
  send_text(queue, "slow");
  peerq_message* message = outlive_lease(queue);
  CHECK(message != NULL);
  peerq_message_free(message);
  await_counter(queue, "ready", 1);

  OK(peerq_receive(queue, WITH("visibility_timeout", "400ms", "keep_alive", "true"), &message, E));
  INVALID("delay", peerq_settle(message, PEERQ_NACK, WITH("delay", "9999d"), E));
  await_counter(queue, "ready", 1); /* a message that could not be settled is not held for ever */
  peerq_message_free(message);

  OK(peerq_receive(queue, WITH("visibility_timeout", "50ms"), &message, E));
  await_counter(queue, "ready", 1);
  CHECK(peerq_message_lease_left_ms(message) == 0);
  peerq_message_free(message);
  peerq_queue_free(queue);
}

/* Whether nobody holds the lock of the directory. */
static int is_closed(void) {
  const int lock = open("data/LOCK", O_RDONLY | O_CLOEXEC);
  CHECK(lock >= 0);
  const int is_free = flock(lock, LOCK_EX | LOCK_NB) == 0;
  close(lock);
  return is_free;
}

void test_lifetimes(void) {
  peerq_queue* queue = open_queue("jobs", WITH("visibility_timeout", "1h"));
  OK(peerq_send_batch(queue, two_bodies, two_sizes, NULL, 2, NULL, NULL, E));
  peerq_message* message = next_message(queue);
  peerq_results* results = NULL;
  OK(peerq_receive_batch(queue, NULL, &results, E));
  peerq_queue_free(queue);
  OK(peerq_settle(message, PEERQ_ACK, NULL, E));
  peerq_message_free(message);
  CHECK(!is_closed());
  peerq_results_free(results); /* releases "b", and then closes */
  CHECK(is_closed());

  peerq_service* service = NULL;
  peerq_call* call = NULL;
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_open_queue(service, "jobs", &queue, E));
  OK(peerq_receive(queue, WITH("keep_alive", "true"), &message, E));
  OK(peerq_receive_start(queue, WITH("wait", "1h"), &call, E));
  FAILS(PEERQ_INVALID_ARGUMENT, "negative", peerq_close_within(service, -1, E));
  OK(peerq_close(service, E));
  OK(peerq_close(service, E));
  OK(peerq_close_within(service, 0, E));
  CHECK(is_closed() && body_is(message, "b") && is(field(message, "receive_count"), "1"));
  FAILS(PEERQ_CLOSED, "", peerq_call_finish(call, &results, E));
  peerq_call_free(call);
  FAILS(PEERQ_CLOSED, "", peerq_send(queue, "x", 1, NULL, NULL, E));
  FAILS(PEERQ_CLOSED, "", peerq_settle(message, PEERQ_ACK, NULL, E));
  OK(peerq_receive_start(queue, NULL, &call, E));
  FAILS(PEERQ_CLOSED, "", peerq_call_finish(call, &results, E));
  peerq_service_free(service);
  peerq_call_free(call);
  peerq_queue_free(queue);
  peerq_message_free(message);
}

struct Worker {
  peerq_queue* queue;
  const peerq_options* options;
  pthread_t thread;
  int last_code;
};

static void* acknowledge_until_closed(void* argument) {
  struct Worker* const worker = argument;
  while (worker->last_code == PEERQ_OK) {
    peerq_message* message = NULL;
    worker->last_code = peerq_receive(worker->queue, worker->options, &message, NULL);
    if (message != NULL) peerq_settle(message, PEERQ_ACK, NULL, NULL);
    peerq_message_free(message);
  }
  return NULL;
}

void test_threads(void) {
  peerq_service* service = NULL;
  peerq_queue* queue = NULL;
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_declare_queue(service, "jobs", NULL, &queue, E));
  const peerq_options* const options = WITH("wait", "1h", "keep_alive", "true");
  struct Worker workers[4];
  for (int i = 0; i < 4; ++i) {
    workers[i] = (struct Worker){.queue = queue, .options = options, .last_code = PEERQ_OK};
    CHECK(pthread_create(&workers[i].thread, NULL, acknowledge_until_closed, &workers[i]) == 0);
  }
  for (int i = 0; i < 40; ++i) send_text(queue, "job");
  await_counter(queue, "deleted", 40);
  OK(peerq_close(service, E));
  for (int i = 0; i < 4; ++i)
    CHECK(pthread_join(workers[i].thread, NULL) == 0 && workers[i].last_code == PEERQ_CLOSED);
  peerq_queue_free(queue);
  peerq_service_free(service);
}

struct Peer {
  char directory[8];
  peerq_options* options;
  peerq_service* service;
  pthread_t thread;
};

static void* open_peer(void* argument) {
  struct Peer* const peer = argument;
  peerq_error* error = NULL;
  const int code = peerq_open_peer(peer->directory, peer->options, &peer->service, &error);
  check(code == PEERQ_OK, peerq_error_text(error), __FILE__, __LINE__);
  return NULL;
}

void test_cluster(void) {
  char here[256];
  char addresses[3][300];
  char all[1000];
  CHECK(getcwd(here, sizeof here) != NULL);
  for (int i = 0; i < 3; ++i) snprintf(addresses[i], sizeof addresses[i], "shm://%s/%d.sock", here, i);
  snprintf(all, sizeof all, "%s, %s,%s", addresses[0], addresses[1], addresses[2]);
  OK(peerq_create_key("key", E));
  INVALID("", peerq_create_key("key", E));
  peerq_service* client = NULL;
  FAILS(PEERQ_UNREACHABLE, "", peerq_connect(all, NULL, &client, E));

  struct Peer peers[3];
  for (int i = 0; i < 3; ++i) {
    snprintf(peers[i].directory, sizeof peers[i].directory, "peer%d", i);
    peers[i].options = WITH("address", addresses[i], "key_file", "key", "peers", addresses[0], "peers",
                            addresses[1], "peers", addresses[2]);
    CHECK(pthread_create(&peers[i].thread, NULL, open_peer, &peers[i]) == 0);
  }
  for (int i = 0; i < 3; ++i) CHECK(pthread_join(peers[i].thread, NULL) == 0);
  peerq_queue* queue = NULL;
  OK(peerq_declare_queue(peers[0].service, "jobs", NULL, &queue, E));
  send_text(queue, "replicated");
  peerq_queue_free(queue);
  peerq_service_free(peers[0].service);

  OK(peerq_connect(all, WITH("connect_timeout", WAIT_LIMIT, "call_timeout", WAIT_LIMIT), &client, E));
  OK(peerq_open_queue(client, "jobs", &queue, E));
  peerq_message* const message = next_message(queue);
  CHECK(body_is(message, "replicated"));
  OK(peerq_settle(message, PEERQ_ACK, NULL, E));
  peerq_message_free(message);
  peerq_queue_free(queue);
  peerq_service_free(client);
  for (int i = 1; i < 3; ++i) peerq_service_free(peers[i].service);
}
