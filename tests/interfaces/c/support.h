/* What the tests of the C interface share. A failed check ends the program. */
#ifndef PEERQ_TESTS_C_SUPPORT_H
#define PEERQ_TESTS_C_SUPPORT_H

#include <peerq.h>

/* The `error` argument of the call inside OK or FAILS. Only the main thread uses it. */
extern peerq_error* last_error;
#define E (&last_error)

/* How long a test waits for anything that must happen, and the same as the value of an option. */
enum { wait_limit_ms = 60000 };
#define WAIT_LIMIT "60000ms"

#define CHECK(condition) check((condition), #condition, __FILE__, __LINE__)
#define OK(call) check_code((call), PEERQ_OK, "", #call, __FILE__, __LINE__)
/* The call returns this code, and an error with the same code whose text contains `text`. */
#define FAILS(code, text, call) check_code((call), (code), (text), #call, __FILE__, __LINE__)
#define INVALID(text, call) FAILS(PEERQ_INVALID_ARGUMENT, text, call)
/* Options from names and values, which are freed when the case ends. */
#define WITH(...) options_from((const char* const[]){__VA_ARGS__, NULL})

void check(int holds, const char* what, const char* file, int line);
void check_code(int code, int expected, const char* text, const char* what, const char* file, int line);
peerq_options* options_from(const char* const* pairs);

/* Returns whether `text` is not NULL and equals `expected`. */
int is(const char* text, const char* expected);
int body_is(const peerq_message* message, const char* expected);
const char* field(const peerq_message* message, const char* name);
int has(const peerq_record* record, const char* name, const char* expected);
size_t item_count(const peerq_record* record, const char* list);
/* Waits for the call to succeed, and frees it. */
peerq_results* finish(peerq_call* call);
long counter(peerq_queue* queue, const char* name);
/* Waits until the counter has this value. */
void await_counter(peerq_queue* queue, const char* name, long value);
void sleep_ms(long ms);
/* The pause of a loop that polls. It fails when the pauses add up to the limit. */
void pause_after(int tries);

/* Opens the directory "data" and declares a queue there. The service closes with the queue. */
peerq_queue* open_queue(const char* name, const peerq_options* options);
void send_text(peerq_queue* queue, const char* body);
/* Waits for a message. */
peerq_message* next_message(peerq_queue* queue);

/* The cases. Each runs in an empty directory of its own. */
void test_messages(void);
void test_settling(void);
void test_queues(void);
void test_batches(void);
void test_transactions(void);
void test_calls(void);
void test_cancelling(void);
void test_quick_calls(void);
void test_consumer(void);
void test_receive_ahead(void);
void test_keep_alive(void);
void test_lifetimes(void);
void test_threads(void);
void test_cluster(void);
void test_arguments(void);
void test_bad_options(void);
void test_inspecting(void);
void test_dead_letters(void);
void test_schedules(void);
void test_groups(void);
void test_directory_administration(void);
void test_peer_administration(void);
void test_log(void);
void test_requests(void);
void test_several_queues(void);
void test_many_messages(void);
void test_topics(void);
void test_cancel_running(void);
void test_frozen_host(void);
void test_fork(void);
void test_exits(void);
/* The child process of test_exits. */
int exit_with_open_handles(int round);

#endif
