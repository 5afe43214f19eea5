/* Runs the named cases of the C interface's tests. Usage: peerq_c_tests CASE... */

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "support.h"

peerq_error* last_error = NULL;

static peerq_options* made_options[1024];
static size_t made_count = 0;

void check(int holds, const char* what, const char* file, int line) {
  if (holds) return;
  fprintf(stderr, "%s:%d: failed: %s\n", file, line, what);
  _exit(1);
}

void check_code(int code, int expected, const char* text, const char* what, const char* file, int line) {
  const char* const said = last_error == NULL ? "no error" : peerq_error_text(last_error);
  const int has_error = peerq_error_code(last_error) == code && strstr(said, text) != NULL;
  if (code != expected || (code == PEERQ_OK ? last_error != NULL : !has_error)) {
    fprintf(stderr, "expected %s \"%s\", got %s \"%s\"\n", peerq_code_name(expected), text,
            peerq_code_name(code), said);
    check(0, what, file, line);
  }
  peerq_error_free(last_error);
  last_error = NULL;
}

peerq_options* options_from(const char* const* pairs) {
  peerq_options* options = NULL;
  CHECK(peerq_options_new(&options, NULL) == PEERQ_OK);
  for (; *pairs != NULL; pairs += 2) CHECK(peerq_options_set(options, pairs[0], pairs[1], NULL) == PEERQ_OK);
  CHECK(made_count < 1024);
  return made_options[made_count++] = options;
}

int is(const char* text, const char* expected) { return text != NULL && strcmp(text, expected) == 0; }

int body_is(const peerq_message* message, const char* expected) {
  size_t size = 0;
  const void* const body = peerq_message_body(message, &size);
  return body != NULL && size == strlen(expected) && memcmp(body, expected, size) == 0;
}

const char* field(const peerq_message* message, const char* name) {
  return peerq_record_get(peerq_message_fields(message), name, NULL);
}

int has(const peerq_record* record, const char* name, const char* expected) {
  return is(peerq_record_get(record, name, NULL), expected);
}

size_t item_count(const peerq_record* record, const char* list) {
  size_t count = 0;
  while (peerq_record_item(record, list, count) != NULL) ++count;
  return count;
}

peerq_results* finish(peerq_call* call) {
  peerq_results* results = NULL;
  CHECK(peerq_call_wait(call, wait_limit_ms) == 1);
  OK(peerq_call_finish(call, &results, E));
  peerq_call_free(call);
  return results;
}

long counter(peerq_queue* queue, const char* name) {
  peerq_record* statistics = NULL;
  OK(peerq_queue_statistics(queue, &statistics, E));
  const char* const text = peerq_record_get(statistics, name, NULL);
  const long value = text == NULL ? -1 : strtol(text, NULL, 10);
  peerq_record_free(statistics);
  return value;
}

void sleep_ms(long ms) {
  const struct timespec time = {ms / 1000, ms % 1000 * 1000000};
  nanosleep(&time, NULL);
}

void pause_after(int tries) {
  CHECK(tries * 10 < wait_limit_ms);
  sleep_ms(10);
}

void await_counter(peerq_queue* queue, const char* name, long value) {
  for (int tries = 0; counter(queue, name) != value; ++tries) pause_after(tries);
}

peerq_queue* open_queue(const char* name, const peerq_options* options) {
  peerq_service* service = NULL;
  peerq_queue* queue = NULL;
  OK(peerq_open("data", NULL, &service, E));
  OK(peerq_declare_queue(service, name, options, &queue, E));
  peerq_service_free(service);
  return queue;
}

void send_text(peerq_queue* queue, const char* body) {
  OK(peerq_send(queue, body, strlen(body), NULL, NULL, E));
}

peerq_message* next_message(peerq_queue* queue) {
  peerq_message* message = NULL;
  OK(peerq_receive(queue, WITH("wait", WAIT_LIMIT), &message, E));
  CHECK(message != NULL);
  return message;
}

static int remove_entry(const char* path, const struct stat* status, int type, struct FTW* position) {
  (void)status;
  (void)type;
  (void)position;
  return remove(path);
}

static void run_case(void (*test)(void)) {
  const char* const parent = getenv("TMPDIR");
  char directory[4096];
  snprintf(directory, sizeof directory, "%s/peerq-c-XXXXXX", parent == NULL ? "/tmp" : parent);
  CHECK(mkdtemp(directory) != NULL && chdir(directory) == 0);
  test();
  while (made_count > 0) peerq_options_free(made_options[--made_count]);
  CHECK(nftw(directory, remove_entry, 16, FTW_DEPTH | FTW_PHYS) == 0);
}

int main(int count, char** arguments) {
  static const struct {
    const char* name;
    void (*test)(void);
  } cases[] = {{"messages", test_messages},
               {"settling", test_settling},
               {"queues", test_queues},
               {"batches", test_batches},
               {"transactions", test_transactions},
               {"calls", test_calls},
               {"cancelling", test_cancelling},
               {"quick_calls", test_quick_calls},
               {"consumer", test_consumer},
               {"receive_ahead", test_receive_ahead},
               {"keep_alive", test_keep_alive},
               {"lifetimes", test_lifetimes},
               {"threads", test_threads},
               {"cluster", test_cluster},
               {"arguments", test_arguments},
               {"bad_options", test_bad_options},
               {"inspecting", test_inspecting},
               {"dead_letters", test_dead_letters},
               {"schedules", test_schedules},
               {"groups", test_groups},
               {"directory_administration", test_directory_administration},
               {"peer_administration", test_peer_administration},
               {"log", test_log},
               {"requests", test_requests},
               {"several_queues", test_several_queues},
               {"many_messages", test_many_messages},
               {"topics", test_topics},
               {"cancel_running", test_cancel_running},
               {"frozen_host", test_frozen_host},
               {"fork", test_fork},
               {"exits", test_exits},
               {NULL, NULL}};
  if (count == 3 && is(arguments[1], "--exit"))
    return exit_with_open_handles((int)strtol(arguments[2], NULL, 10));
  CHECK(count > 1);
  for (int i = 1; i < count; ++i) {
    size_t found = 0;
    while (cases[found].name != NULL && !is(arguments[i], cases[found].name)) ++found;
    CHECK(cases[found].name != NULL);
    run_case(cases[found].test);
    printf("%s: passed\n", arguments[i]);
    fflush(stdout);
  }
  return 0;
}
