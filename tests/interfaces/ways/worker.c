/* The C worker of cases.py, which describes its arguments. It leaves most handles to the exit. */

#include <limits.h>
#include <peerq.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>

enum { send_count = 2000 };

static peerq_error* error;

static void need(int code) {
  if (code == PEERQ_OK) return;
  puts(peerq_error_text(error));
  exit(1);
}

static peerq_options* option(const char* name, const char* value) {
  peerq_options* options = NULL;
  need(peerq_options_new(&options, &error));
  need(peerq_options_set(options, name, value, &error));
  return options;
}

static peerq_consumer* consumer_of(peerq_queue* jobs) {
  peerq_consumer* consumer = NULL;
  need(peerq_consumer_new(jobs, option("wait", "20s"), &consumer, &error));
  return consumer;
}

static peerq_message* next_job(peerq_consumer* consumer) {
  peerq_message* job = NULL;
  const void* body = NULL;
  size_t size = 0;
  peerq_call* unfinished = NULL;
  while (job == NULL) need(peerq_consumer_next(consumer, &job, &body, &size, INT_MAX, &unfinished, &error));
  printf("job %.*s\n", (int)size, (const char*)body);
  return job;
}

static void consume_jobs(peerq_queue* jobs) {
  const peerq_options* const broken = option("reason", "broken");
  peerq_options* const later = option("reason", "broken");
  need(peerq_options_set(later, "delay", "1h", &error));
  peerq_consumer* const consumer = consumer_of(jobs);
  for (;;) {
    peerq_message* const job = next_job(consumer);
    size_t size = 0;
    const void* const body = peerq_message_body(job, &size);
    if (size == 3 && memcmp(body, "bad", size) == 0) {
      need(peerq_settle(job, PEERQ_FAIL, broken, &error));
    } else if (size == 5 && memcmp(body, "fatal", size) == 0) {
      raise(SIGKILL);
    } else if (size == 7 && memcmp(body, "invalid", size) == 0) {
      need(peerq_settle(job, PEERQ_REJECT, broken, &error));
    } else if (size == 5 && memcmp(body, "later", size) == 0) {
      need(peerq_settle(job, PEERQ_RELEASE, option("delay", "1h"), &error));
    } else if (size == 4 && memcmp(body, "long", size) == 0) {
      while (peerq_message_lease_left_ms(job) > 250) poll(NULL, 0, 20);
      need(peerq_settle(job, PEERQ_RELEASE, NULL, &error));
    } else if (size == 5 && memcmp(body, "early", size) == 0) {
      need(peerq_settle(job, PEERQ_NACK, later, &error));
    } else if (size == 7 && memcmp(body, "endless", size) == 0) {
      const char* const id = peerq_record_get(peerq_message_fields(job), "id", NULL);
      need(peerq_queue_cancel_running(jobs, id, NULL, NULL, &error));
      while (!peerq_message_cancelled(job)) poll(NULL, 0, 100);
    } else {
      peerq_call* unfinished = NULL;
      need(peerq_consumer_ack(consumer, job, INT_MAX, &unfinished, &error));
    }
    peerq_message_free(job);
  }
}

static void stop_during_job(peerq_queue* jobs) {
  peerq_message* const job = next_job(consumer_of(jobs));
  getchar();
  peerq_call* ack = NULL;
  need(peerq_settle_start(&job, 1, PEERQ_ACK, NULL, &ack, &error));
  peerq_call_stop(ack);
  const int code = peerq_call_finish(ack, NULL, &error);
  if (code != PEERQ_OUTCOME_UNKNOWN) need(code);
}

static void run_stage(peerq_service* service, peerq_queue* jobs) {
  peerq_queue* next = NULL;
  need(peerq_open_queue(service, "next", &next, &error));
  peerq_consumer* const consumer = consumer_of(jobs);
  for (int is_stopping = 0; !is_stopping;) {
    peerq_message* const job = next_job(consumer);
    size_t size = 0;
    const void* const body = peerq_message_body(job, &size);
    const int copies = size == 5 && memcmp(body, "twice", size) == 0 ? 2 : 1;
    const int waits = size == 7 && memcmp(body, "patient", size) == 0;
    peerq_transaction* step = NULL;
    peerq_call* commit = NULL;
    need(peerq_transaction_new(service, &step, &error));
    need(peerq_transaction_ack(step, job, &error));
    for (int i = 0; i < copies; ++i) need(peerq_transaction_send(step, next, body, size, NULL, &error));
    need(peerq_transaction_start(step, waits ? option("wait_for_room", "true") : NULL, &commit, &error));
    struct pollfd events[] = {{.fd = 0, .events = POLLIN}, {.fd = peerq_call_fd(commit), .events = POLLIN}};
    is_stopping = poll(events, 2, -1) > 0 && events[0].revents != 0;
    if (is_stopping) peerq_call_stop(commit);
    if (peerq_call_finish(commit, NULL, NULL) != PEERQ_OK)
      need(peerq_settle(job, PEERQ_FAIL, option("reason", "broken"), &error));
    peerq_call_free(commit);
    peerq_transaction_free(step);
    peerq_message_free(job);
  }
}

static void send_and_close(peerq_service* service, peerq_queue* jobs) {
  static peerq_call* calls[send_count];
  const void* const body = "good";
  const size_t size = 4;
  for (int i = 0; i < send_count; ++i)
    need(peerq_send_start(jobs, &body, &size, NULL, 1, NULL, &calls[i], &error));
  need(peerq_close(service, &error));
  int sent = 0;
  for (int i = 0; i < send_count; ++i) sent += peerq_call_finish(calls[i], NULL, NULL) == PEERQ_OK;
  printf("sent %d\n", sent);
}

static void publish_pages(peerq_service* service) {
  const char* const modes[] = {"keep_first", "keep_last"};
  const char* const events[] = {"edit.1", "edit.2", "view.3"};
  peerq_topic* pages = NULL;
  need(peerq_declare_topic(service, "pages", NULL, &pages, &error));
  need(peerq_topic_subscribe(pages, "jobs", NULL, NULL, &error));
  peerq_options* const subscribing = option("subjects", "edit.");
  for (int i = 0; i < 2; ++i) {
    need(peerq_options_set(subscribing, "deduplication_mode", modes[i], &error));
    need(peerq_topic_subscribe(pages, modes[i], subscribing, NULL, &error));
  }
  peerq_options* const publishing = option("deduplication_id", "page");
  for (int i = 0; i < 3; ++i) {
    need(peerq_options_set(publishing, "subject", events[i], &error));
    need(peerq_publish(pages, events[i], strlen(events[i]), publishing, NULL, &error));
  }
}

static void repeat_receive(peerq_queue* jobs) {
  peerq_options* const options = option("attempt_id", "once");
  need(peerq_options_set(options, "wait", "1h", &error));
  peerq_call* calls[2];
  for (int i = 0; i < 2; ++i) need(peerq_receive_start(jobs, options, &calls[i], &error));
  peerq_results* results = NULL;
  need(peerq_call_finish(calls[0], &results, &error));
}

static int exit_as_peer(const char* address) {
  peerq_options* const options = option("insecure", "true");
  need(peerq_options_set(options, "address", address, &error));
  need(peerq_options_set(options, "peers", address, &error));
  need(peerq_options_set(options, "tls_key", "key", &error));
  need(peerq_options_set(options, "tls_certificate", "certificate", &error));
  need(peerq_options_set(options, "tls_authority", "certificate", &error));
  peerq_service* service = NULL;
  need(peerq_open_peer("data", options, &service, &error));
  puts("ready");
  getchar();
  return 0;
}

/* POSIX allows neither call in a signal handler, but programs make them. */
static void exit_on_signal(int number) {
  printf("signal %d\n", number); /* NOLINT(bugprone-signal-handler) */
  exit(0);                       /* NOLINT(bugprone-signal-handler) */
}

/* The signal arrives in the first milliseconds of the send, in which its thread reads the connection. */
static void exit_during_send(peerq_queue* jobs) {
  need(peerq_send(jobs, "good", 4, NULL, NULL, &error));
  puts("sent");
  getchar();
  signal(SIGALRM, exit_on_signal);
  const struct itimerval soon = {.it_value = {.tv_usec = 8000}};
  setitimer(ITIMER_REAL, &soon, NULL);
  need(peerq_send(jobs, "good", 4, NULL, NULL, &error));
}

int main(int count, char** arguments) {
  if (count != 5) return 2;
  const char* const command = arguments[1];
  setvbuf(stdout, NULL, _IOLBF, 0);
  if (strcmp(command, "exit") == 0) return exit_as_peer(arguments[3]);
  peerq_service* service = NULL;
  const int is_client = strcmp(arguments[2], "client") == 0;
  peerq_options* const options =
      is_client ? option("insecure", "true") : option("max_disk_bytes", arguments[4]);
  if (getenv("PEERQ_TEST_QUIET") != NULL) need(peerq_options_set(options, "log", "none", &error));
  need((is_client ? peerq_connect : peerq_open)(arguments[3], options, &service, &error));
  peerq_queue* jobs = NULL;
  const char* const name = getenv("PEERQ_TEST_QUEUE");
  need(peerq_open_queue(service, name != NULL ? name : "jobs", &jobs, &error));
  puts("ready");
  if (strcmp(command, "send") == 0) send_and_close(service, jobs);
  if (strcmp(command, "publish") == 0) publish_pages(service);
  if (strcmp(command, "idle") == 0) need(peerq_send(jobs, "good", 4, NULL, NULL, &error));
  if (strcmp(command, "consume") == 0 || strcmp(command, "idle") == 0) consume_jobs(jobs);
  if (strcmp(command, "repeat") == 0) repeat_receive(jobs);
  if (strcmp(command, "signal") == 0) exit_during_send(jobs);
  if (strcmp(command, "stage") == 0) run_stage(service, jobs);
  if (strcmp(command, "stop") == 0) stop_during_job(jobs);
  need(peerq_close(service, &error));
  return 0;
}
