/* Processes that fork, or exit, with open handles. */

#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "support.h"

static void await_success(pid_t child) {
  int status = 0;
  CHECK(waitpid(child, &status, 0) == child);
  if (status != 0) fprintf(stderr, "the child's wait status is %d\n", status);
  CHECK(status == 0);
}

void test_fork(void) {
  peerq_service* service = NULL;
  peerq_queue* queue = NULL;
  peerq_message* message = NULL;
  peerq_results* results = NULL;
  peerq_call* call = NULL;
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_declare_queue(service, "jobs", WITH("visibility_timeout", "1h"), &queue, E));
  send_text(queue, "held");
  send_text(queue, "not taken");
  OK(peerq_receive(queue, WITH("keep_alive", "true"), &message, E));
  OK(peerq_receive_batch(queue, NULL, &results, E));
  const peerq_options* const waiting = WITH("wait", "1h");
  OK(peerq_receive_start(queue, waiting, &call, E));
  peerq_log* log = NULL;
  peerq_options* const logged = WITH("log", "none");
  OK(peerq_log_new(NULL, &log, E));
  OK(peerq_options_set_log(logged, log, E));

  const pid_t child = fork();
  CHECK(child >= 0);
  if (child == 0) {
    alarm(wait_limit_ms / 1000);
    peerq_results* none = NULL;
    FAILS(PEERQ_FORKED, "", peerq_send(queue, "x", 1, NULL, NULL, E));
    FAILS(PEERQ_FORKED, "", peerq_settle(message, PEERQ_ACK, NULL, E));
    FAILS(PEERQ_FORKED, "", peerq_call_finish(call, &none, E));
    FAILS(PEERQ_FORKED, "", peerq_close(service, E));
    CHECK(body_is(message, "held") && is(field(message, "queue"), "jobs"));
    CHECK(peerq_results_take_message(results, 0) == NULL && peerq_call_fd(call) == -1);
    peerq_record* lines = NULL;
    peerq_service* own = NULL;
    FAILS(PEERQ_FORKED, "", peerq_log_read(log, &lines, E));
    FAILS(PEERQ_FORKED, "a log of the parent", peerq_open("data", logged, &own, E));
    CHECK(peerq_log_fd(log) == -1);
    peerq_log_free(log);
    peerq_call_cancel(call);
    peerq_call_free(call);
    peerq_results_free(results);
    peerq_message_free(message);
    peerq_queue_free(queue);
    peerq_service_free(service);
    send_text(open_queue("jobs", NULL), "from the child");
    exit(0);
  }
  await_success(child);
  peerq_results* arrived = NULL;
  OK(peerq_call_finish(call, &arrived, E));
  peerq_message* const sent = peerq_results_take_message(arrived, 0);
  CHECK(body_is(sent, "from the child") && counter(queue, "in_flight") == 3);
  OK(peerq_settle(message, PEERQ_ACK, NULL, E));
  peerq_log_free(log);
  peerq_message_free(sent);
  peerq_message_free(message);
  peerq_results_free(arrived);
  peerq_results_free(results);
  peerq_call_free(call);
  peerq_queue_free(queue);
  peerq_service_free(service);
}

static void await_stop(pid_t child) {
  int status = 0;
  CHECK(waitpid(child, &status, WUNTRACED) == child && WIFSTOPPED(status));
}

/* Returns a child process that hosts the directory "data". */
static pid_t start_host(void) {
  const pid_t host = fork();
  CHECK(host >= 0);
  if (host == 0) {
    CHECK(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0);
    open_queue("orders", WITH("type", "fifo"));
    raise(SIGSTOP);
    for (;;) pause();
  }
  await_stop(host);
  CHECK(kill(host, SIGCONT) == 0);
  return host;
}

/* Nothing follows a batch whose outcome is unknown, and a backup that gets no answer can still be freed. */
void test_frozen_host(void) {
  const pid_t host = start_host();
  peerq_service* service = NULL;
  peerq_queue* queue = NULL;
  OK(peerq_open("data", WITH("call_timeout", "1h"), &service, E));
  OK(peerq_open_queue(service, "orders", &queue, E));
  OK(peerq_send(queue, "first", 5, WITH("group_id", "a"), NULL, E));
  CHECK(kill(host, SIGSTOP) == 0);
  await_stop(host);

  static const void* bodies[1001];
  static size_t sizes[1001];
  peerq_results* results = NULL;
  const int code = peerq_send_many(queue, bodies, sizes, NULL, 1001, WITH("group_id", "a", "timeout", "1s"),
                                   &results, NULL);
  /* If this process stalls, the first batch times out before it has left. */
  CHECK(code != PEERQ_OK && peerq_error_code(peerq_results_error(results, 999)) == code);
  const peerq_error* const last = peerq_results_error(results, 1000);
  CHECK(peerq_error_code(last) == (code == PEERQ_OUTCOME_UNKNOWN ? PEERQ_CANCELLED : code));
  CHECK(peerq_error_happened(last) == PEERQ_HAPPENED_NO);
  printf("frozen_host: the first batch ended with %s\n", peerq_code_name(code));
  peerq_results_free(results);

  peerq_call* call = NULL;
  OK(peerq_backup_start(service, "copy", NULL, &call, E));
  peerq_call_free(call);
  CHECK(kill(host, SIGKILL) == 0 && waitpid(host, NULL, 0) == host);
  for (int tries = 0; access("copy", F_OK) == 0; ++tries) pause_after(tries);
  peerq_queue_free(queue);
  peerq_service_free(service);
}

/* Global, so that a leak checker finds them. */
peerq_queue* left_queues[3];
peerq_message* left_message;
peerq_call* left_call;

static void* send_for_ever(void* queue) {
  while (peerq_send(queue, "x", 1, NULL, NULL, NULL) != PEERQ_INVALID_ARGUMENT) sleep_ms(1);
  return NULL;
}

int exit_with_open_handles(int round) {
  alarm(wait_limit_ms / 1000);
  peerq_service* service = NULL;
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_open_queue(service, "counted", &left_queues[0], E));
  OK(peerq_open_queue(service, "busy", &left_queues[1], E));
  OK(peerq_open_queue(service, "empty", &left_queues[2], E));
  peerq_service_free(service);
  send_text(left_queues[1], "held");
  OK(peerq_receive(left_queues[1], WITH("keep_alive", "true", "visibility_timeout", "10ms"), &left_message,
                   E));
  OK(peerq_receive_start(left_queues[2], WITH("wait", "1h"), &left_call, E));
  pthread_t thread;
  if (round % 2 == 1) CHECK(pthread_create(&thread, NULL, send_for_ever, left_queues[1]) == 0);
  send_text(left_queues[0], "one for each process");
  return 0;
}

/* PEERQ_TEST_EXITS processes exit, alone or in pairs, so that some are the host of another. The
 * counted queue is written only every ten seconds, so it has all messages only if each exit closes it. */
void test_exits(void) {
  const char* const wanted = getenv("PEERQ_TEST_EXITS");
  const int exits = wanted == NULL ? 20 : (int)strtol(wanted, NULL, 10);
  CHECK(exits > 0 && exits % 2 == 0);
  peerq_queue_free(open_queue("counted", WITH("durability", "interval", "sync_interval", "10s")));
  peerq_queue_free(open_queue("busy", NULL));
  peerq_queue_free(open_queue("empty", NULL));
  for (int round = 0; round < exits / 2; ++round) {
    char number[16];
    snprintf(number, sizeof number, "%d", round);
    char* const arguments[] = {"peerq_c_tests", "--exit", number, NULL};
    pid_t children[2];
    for (int i = 0; i < 2; ++i) {
      CHECK(posix_spawn(&children[i], "/proc/self/exe", NULL, NULL, arguments, environ) == 0);
      if (round % 4 < 2) await_success(children[i]);
    }
    for (int i = 0; i < 2 && round % 4 >= 2; ++i) await_success(children[i]);
  }
  peerq_queue* const counted = open_queue("counted", WITH("durability", "interval"));
  printf("exits: %d processes, %ld messages\n", exits, counter(counted, "ready"));
  CHECK(counter(counted, "ready") == exits);
  peerq_queue_free(counted);
}
