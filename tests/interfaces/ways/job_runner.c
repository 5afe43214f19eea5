/* The C worker of jobs.py, which describes its arguments and the steps of a job. Each thread has a loop. */

#include <limits.h>
#include <peerq.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { threads_max = 8, body_max = 100, post_max = 1 << 16, batch_size = 10 };

typedef enum { job_goes_on, job_failed, job_settled } job_state;

static peerq_service* service;
static peerq_queue* jobs;
static peerq_queue* next;
static peerq_options* loop_options;
static peerq_options* own_words;
static int takes_batches;
/* The first becomes readable when the loops must stop. */
static int stop_pipe[2];

static void need(int code) {
  if (code == PEERQ_OK) return;
  printf("a call has failed with the code %d\n", code);
  _exit(1);
}

static peerq_options* option(const char* name, const char* value) {
  peerq_options* options = NULL;
  need(peerq_options_new(&options, NULL));
  need(peerq_options_set(options, name, value, NULL));
  return options;
}

static int number_in(const char* text) { return (int)strtol(text, NULL, 10); }

static int is_stopping(void) {
  struct pollfd stop = {.fd = stop_pipe[0], .events = POLLIN};
  return poll(&stop, 1, 0) > 0;
}

static void report(const char* event, const char* name, peerq_message* job) {
  printf("%s %d %s %s\n", event, (int)getpid(), name,
         peerq_record_get(peerq_message_fields(job), "receive_count", NULL));
}

/* Freeing the call would cancel it, so it is left to the exit. */
static void post(const char* name, int padding) {
  char text[post_max];
  const void* const body = text;
  const size_t size = (size_t)snprintf(text, sizeof text, "%s%*s", name, padding, "");
  peerq_call* call = NULL;
  need(peerq_send_start(next, &body, &size, NULL, 1, NULL, &call, NULL));
}

static void add_sends(peerq_transaction* transaction, const char* name, int copies) {
  for (int i = 0; i < copies; ++i)
    need(peerq_transaction_send(transaction, next, name, strlen(name), NULL, NULL));
}

static job_state move(peerq_message* job, const char* name, int copies) {
  peerq_transaction* transaction = NULL;
  need(peerq_transaction_new(service, &transaction, NULL));
  need(peerq_transaction_ack(transaction, job, NULL));
  add_sends(transaction, name, copies);
  const int code = peerq_transaction_commit(transaction, NULL, NULL, NULL);
  peerq_transaction_free(transaction);
  return code == PEERQ_OK ? job_settled : job_goes_on;
}

/* `*sends` stays NULL until a step adds one. */
static job_state run_step(peerq_message* job, const char* name, char* step, peerq_transaction** sends) {
  char* value = NULL;
  const char* const verb = strtok_r(step, "=", &value);
  if (strcmp(verb, "sleep") == 0) poll(NULL, 0, number_in(value));
  while (strcmp(verb, "wait") == 0 && access(value, F_OK) != 0) poll(NULL, 0, 20);
  if (strcmp(verb, "crash") == 0) raise(SIGKILL);
  if (strcmp(verb, "post") == 0) post(name, number_in(value));
  if (strcmp(verb, "pass") == 0) {
    if (*sends == NULL) need(peerq_transaction_new(service, sends, NULL));
    add_sends(*sends, name, number_in(value));
  }
  if (strcmp(verb, "move") == 0) return move(job, name, number_in(value));
  if (strcmp(verb, "throw") == 0 || strcmp(verb, "fail") == 0) return job_failed;
  if (strcmp(verb, "erase") != 0) return job_goes_on;
  need(peerq_settle(job, PEERQ_ACK, NULL, NULL));
  return job_settled;
}

static job_state run_steps(peerq_message* job, peerq_transaction** sends) {
  size_t size = 0;
  const char* const body = peerq_message_body(job, &size);
  char words[body_max];
  snprintf(words, sizeof words, "%.*s", (int)size, body);
  char* rest = NULL;
  const char* const name = strtok_r(words, " ", &rest);
  report("start", name, job);
  job_state state = job_goes_on;
  for (char* step = NULL; state == job_goes_on && (step = strtok_r(NULL, " ", &rest)) != NULL;)
    state = run_step(job, name, step, sends);
  report("end", name, job);
  return state;
}

/* Returns NULL after a stop. */
static peerq_results* await_jobs(peerq_call* call) {
  struct pollfd events[] = {{.fd = stop_pipe[0], .events = POLLIN},
                            {.fd = peerq_call_fd(call), .events = POLLIN}};
  if (poll(events, 2, -1) > 0 && events[0].revents != 0) peerq_call_cancel(call);
  peerq_results* results = NULL;
  const int code = peerq_call_finish(call, &results, NULL);
  if (code != PEERQ_CANCELLED) need(code);
  peerq_call_free(call);
  return results;
}

static void run_next_job(peerq_consumer* consumer) {
  peerq_message* job = NULL;
  peerq_call* call = NULL;
  need(peerq_consumer_next(consumer, &job, NULL, NULL, 0, &call, NULL));
  if (call != NULL) {
    peerq_results* const results = await_jobs(call);
    job = peerq_results_take_message(results, 0);
    peerq_results_free(results);
  }
  if (job == NULL) return;
  peerq_transaction* sends = NULL;
  const job_state state = run_steps(job, &sends);
  if (state == job_failed) {
    need(peerq_settle(job, PEERQ_FAIL, own_words, NULL));
  } else if (sends != NULL) {
    need(peerq_consumer_ack_and(consumer, job, sends, NULL));
  } else if (state == job_goes_on) {
    need(peerq_consumer_ack_later(consumer, job, INT_MAX, &call, NULL));
  }
  peerq_transaction_free(sends);
  peerq_message_free(job);
}

static void run_next_batch(peerq_consumer* consumer) {
  peerq_results* results = NULL;
  peerq_call* call = NULL;
  need(peerq_consumer_next_batch(consumer, &results, 0, &call, NULL));
  if (call != NULL) results = await_jobs(call);
  const size_t count = peerq_results_count(results);
  if (count > 0) {
    peerq_message* batch[batch_size];
    need(peerq_results_borrow_messages(results, batch_size, batch, NULL, NULL, NULL));
    printf("batch of %d\n", (int)count);
    peerq_transaction* sends = NULL;
    job_state state = job_goes_on;
    for (size_t i = 0; i < count && state != job_failed; ++i) state = run_steps(batch[i], &sends);
    need(state == job_failed ? peerq_consumer_fail_batch(consumer, batch[0], own_words, NULL)
                             : peerq_consumer_ack_and(consumer, batch[0], sends, NULL));
    peerq_transaction_free(sends);
  }
  peerq_results_free(results);
}

static void* run_loop(void* unused) {
  peerq_consumer* consumer = NULL;
  need(peerq_consumer_new(jobs, loop_options, &consumer, NULL));
  while (!is_stopping()) (takes_batches ? run_next_batch : run_next_job)(consumer);
  peerq_consumer_free(consumer);
  return unused;
}

/* Sends that wait for room return only when no loop is left, so the flush comes from a consumer of its own.
 */
static void flush(void) {
  peerq_consumer* consumer = NULL;
  need(peerq_consumer_new(jobs, loop_options, &consumer, NULL));
  peerq_call* unfinished = NULL;
  need(peerq_consumer_flush(consumer, INT_MAX, &unfinished, NULL));
  peerq_consumer_free(consumer);
}

int main(int count, char** arguments) {
  const int concurrency = count < 2 ? 0 : number_in(arguments[1]);
  if (concurrency < 1 || concurrency > threads_max || pipe(stop_pipe) != 0) return 2;
  setvbuf(stdout, NULL, _IOLBF, 0);
  sigset_t stop_signals;
  sigemptyset(&stop_signals);
  sigaddset(&stop_signals, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &stop_signals, NULL);

  own_words = option("reason", "own words");
  loop_options = option("worker", "true");
  need(peerq_options_set(loop_options, "wait", "20s", NULL));
  for (int i = 2; i < count; ++i) {
    if (strcmp(arguments[i], "--no-isolate-last-attempts") == 0)
      need(peerq_options_set(loop_options, "isolate_last_attempts", "false", NULL));
    if (strcmp(arguments[i], "--prefetch=50") == 0)
      need(peerq_options_set(loop_options, "prefetch", "50", NULL));
    if (strcmp(arguments[i], "--batches") == 0) takes_batches = 1;
  }
  if (takes_batches) need(peerq_options_set(loop_options, "batch_size", "10", NULL));
  need(peerq_open("data", NULL, &service, NULL));
  need(peerq_open_queue(service, "jobs", &jobs, NULL));
  need(peerq_open_queue(service, "next", &next, NULL));

  pthread_t threads[threads_max];
  for (int i = 0; i < concurrency; ++i) need(pthread_create(&threads[i], NULL, run_loop, NULL));
  int number = 0;
  sigwait(&stop_signals, &number);
  close(stop_pipe[1]);
  for (int i = 0; i < concurrency; ++i) pthread_join(threads[i], NULL);
  flush();
  _exit(0);
}
