/** @file
 * The C interface of peerq (C99). Link with `pkg-config --libs peerq-c`. docs/manual/interfaces/c.md shows
 * how to use it. The comment on each function lists its options, and the fields of the record it returns.
 *
 * Errors   A function with an `error` parameter returns PEERQ_OK or an error code. Unless `error` is NULL, it
 *          sets `*error` to NULL or to an error that the caller frees. After a failure, output handles are
 *          NULL. Given a null handle, one of another type or a bad index, the other functions do nothing and
 *          return NULL, 0 for a count or flag, or -1. A freed handle must not be used.
 * Handles  Each has one `_free` function, which accepts NULL. Free them in any order. Returned text and bytes
 *          stay valid until their handle is freed. Arguments are copied before a function returns.
 * Threads  Any thread may use any handle, but not while another frees it or adds to it. The library never
 *          calls back, and installs no signal handler.
 * Fork     In a child process, calls on inherited handles return PEERQ_FORKED, and freeing them has no effect
 *          on the parent. Open a new service there.
 * Exit     Services close when the process exits, so an `atexit` handler that was registered before the
 *          first service was opened finds it closed. Services that use TLS count separately: they close
 *          before the handlers that were registered before the first of them was opened.
 * Library  The library is libpeerq_c.so.1. It exports only these functions, and does not need the C++
 *          library of peerq. Later versions with this soname add functions, options, fields and error
 *          codes, and change none.
 *
 * Writing a binding: no structure crosses the interface, so a binding is short. tests/interfaces/c/hello.rb
 * and tests/interfaces/c/javascript/hello.js are examples for Ruby and Node.js, and lib/bindings/python is a
 * complete one.
 * - An interpreter must run now and then to handle signals. Use the quick calls, such as peerq_send_quick,
 *   with a `wait_ms` of a few milliseconds. Most calls then take one function call and no descriptor, and
 *   Ctrl-C is still handled promptly.
 * - An event loop uses the `_start` forms, and polls peerq_call_fd.
 * - If each call into C is costly, read the results of a batch at once, with peerq_results_read,
 *   peerq_results_borrow_messages and peerq_results_message_field, and a record with peerq_record_read.
 *   Read a message with peerq_message_packed_fields, and a listing with its option packed.
 * - Settle a failed job with PEERQ_FAIL, so that it is retried as in the other languages. */
#ifndef PEERQ_H
#define PEERQ_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif
#pragma GCC visibility push(default)

typedef struct peerq_error peerq_error;
/** Names and values for a call. NULL means none. */
typedef struct peerq_options peerq_options;
/** Names and values from a call. */
typedef struct peerq_record peerq_record;
/** An open directory, a cluster peer or a connection. */
typedef struct peerq_service peerq_service;
/** A queue of a service. */
typedef struct peerq_queue peerq_queue;
/** A topic of a service: a list of queues that each get a copy of a published message. */
typedef struct peerq_topic peerq_topic;
/** A received message and its lease. */
typedef struct peerq_message peerq_message;
/** A result for each item of a batch, in order. */
typedef struct peerq_results peerq_results;
/** Acks and sends to apply together. */
typedef struct peerq_transaction peerq_transaction;
/** A call that runs in the background. */
typedef struct peerq_call peerq_call;
/** A loop that receives and acks one message at a time. */
typedef struct peerq_consumer peerq_consumer;
/** Log lines of the library that the program has yet to read. */
typedef struct peerq_log peerq_log;

/** Error codes. The numbers never change; later versions may add codes. */
enum {
  PEERQ_OK = 0,
  PEERQ_INVALID_ARGUMENT = 1,
  PEERQ_INVALID_NAME = 2,
  PEERQ_INVALID_RECEIPT = 3,
  PEERQ_NOT_SUPPORTED = 4,
  PEERQ_QUEUE_NOT_FOUND = 5,
  PEERQ_QUEUE_DELETED = 6,
  PEERQ_QUEUE_EXISTS = 7,
  PEERQ_IN_USE = 8,
  PEERQ_SESSION_EXPIRED = 9,
  PEERQ_MESSAGE_TOO_LARGE = 10,
  PEERQ_BATCH_TOO_LARGE = 11,
  PEERQ_QUEUE_FULL = 12,
  PEERQ_STORAGE_FULL = 13,
  PEERQ_LIMIT_EXCEEDED = 14,
  PEERQ_LEASE_HELD = 15,
  PEERQ_MESSAGE_NOT_FOUND = 16,
  PEERQ_STALE_RECEIPT = 17,
  PEERQ_LEASE_EXPIRED = 18,
  PEERQ_CROSS_SHARD = 19,
  PEERQ_OUTCOME_UNKNOWN = 20,
  PEERQ_TIMEOUT = 21,
  PEERQ_CANCELLED = 22,
  PEERQ_NO_QUORUM = 23,
  PEERQ_UNREACHABLE = 24,
  PEERQ_CORRUPT = 25,
  PEERQ_VERSION_MISMATCH = 26,
  PEERQ_NODE_FAILED = 27,
  PEERQ_CLOSED = 28,
  PEERQ_FORKED = 29,
  PEERQ_DATA_DIR_LOCKED = 30,
  PEERQ_DATA_DIR_UNSUPPORTED = 31,
  PEERQ_CONFIG_INSECURE = 32,
  PEERQ_AUTH_REQUIRED = 33,
  PEERQ_AUTH_FAILED = 34,
  PEERQ_AUTH_BUSY = 35,
  PEERQ_PERMISSION_DENIED = 36,
  PEERQ_PEER_REJECTED = 37,
  PEERQ_FRAME_TOO_LARGE = 38,
  PEERQ_FRAME_INVALID = 39,
  PEERQ_MESSAGE_INVALID = 40,
  PEERQ_SLOW_CONSUMER = 41,
  PEERQ_SHM_CORRUPT = 42,
  PEERQ_USER_EXISTS = 43,
  PEERQ_USER_NOT_FOUND = 44
};
/** Whether a failed call took effect. */
enum { PEERQ_HAPPENED_NO = 0, PEERQ_HAPPENED_YES = 1, PEERQ_HAPPENED_UNKNOWN = 2 };
/** The `action` of the settle functions. Each action also takes the option `timeout`. */
enum {
  PEERQ_ACK = 1,     /**< Deletes the message. */
  PEERQ_NACK = 2,    /**< Returns it to the queue and counts the attempt. Options: delay, reason. */
  PEERQ_RELEASE = 3, /**< Returns it without counting the attempt. Option: delay, which holds a FIFO group. */
  /** Dead-letters it, or parks it if there is no dead-letter queue. Option: reason. The record of its result
   * (peerq_results_record) has the field group_parked. If that is 1, the reject has parked the FIFO group
   * instead. The group's later messages are then no longer leased, so neither process nor ack them. */
  PEERQ_REJECT = 4,
  PEERQ_EXTEND = 5,  /**< Makes its lease end `visibility_timeout` (a required option) from now. */
  /** Returns it after its job failed. It waits as the queue's retry policy says, by default for a delay
   * that starts at 1 s and doubles. On a full disk, it returns without its reason. Options: reason;
   * quiet, which omits the library's warning; and either `cause` or `exit_status`.
   *
   * Without those two, the last transaction that was to ack the message decides (S94). If it found a queue
   * full whose overflow is "block", the attempt does not count, and the call first pauses for less than a
   * second. If it is too large for a limit and acks no other message, the message is rejected with that
   * reason. This needs the message, not just its receipt, and so do the following, except "counted":
   * - The causes "held_back" and "too_large" have those two effects after any other transaction of the job.
   * - The cause "counted" makes the attempt count in any case. Use it for a job that ran out of time.
   * - The cause "stopped" means that the program is shutting down. The attempt does not count.
   * - The cause "unstarted" means that the message was prefetched, and no handler has seen it. It returns as
   *   if it had not been leased.
   * - The cause "cancelled" means a shutdown or a time limit. The attempt counts, except at the message's
   *   first cancellation in this process.
   * - The cause "crashed" means that another process ran the job, and died. The attempt counts, and the lease
   *   expires after the delay, so that consumers can stop a job that keeps crashing.
   * - `exit_status` means that the job is ending the process with this status. The attempt counts, unless
   *   the status is 0, or 128 plus the number of a signal.
   *
   * So that it cannot hold up a shutdown, a call for an interrupted job that has no `timeout` ends with
   * PEERQ_OUTCOME_UNKNOWN if the server does not answer within 2 s. */
  PEERQ_FAIL = 6,
  /** Deletes one message and passes a result to its requester. Options: result, attribute.KEY. The record of
   * its result (peerq_results_record) has the fields requester_gone and already_gone. */
  PEERQ_DONE = 7
};
/** Bytes of a message id: 32 hex digits and a terminating zero. */
enum { PEERQ_ID_SIZE = 33 };

/** Such as "0.3.0". */
const char* peerq_version(void);
/** How long a binding's worker lets its running jobs finish by default when it stops. */
int64_t peerq_default_grace_ms(void);
/** Such as "queue_full"; NULL if there is no such code. */
const char* peerq_code_name(int code);
/** 1 if a call that failed with this code may succeed later without a change by the caller, and otherwise 0.
 * Unless peerq_error_happened says PEERQ_HAPPENED_NO, a repeat may apply the operation twice. */
int peerq_is_retryable(int code);
int peerq_error_code(const peerq_error* error);
/** The code's name, a colon, and what failed. */
const char* peerq_error_text(const peerq_error* error);
int peerq_error_happened(const peerq_error* error);
void peerq_error_free(peerq_error* error);

/** Options are text, such as "delay" and "5s". Values are spelled as for the tool: "30s", "64KB", "true" or
 * "none". They mean the same as the C++ options of the same names, and one set of them can serve many calls.
 *
 * The call that uses them refuses a wrong value, and refuses an unknown name with a list of the known ones.
 * If a name is set twice, the last value counts, except for the lists `peers`, `subjects` and `window`. */
int peerq_options_new(peerq_options** options, peerq_error** error);
int peerq_options_set(peerq_options* options, const char* name, const char* value, peerq_error** error);
int peerq_options_set_bytes(peerq_options* options, const char* name, const void* value, size_t size,
                            peerq_error** error);
void peerq_options_free(peerq_options* options);
/** Reads a duration as options spell it, such as "1h30m". */
int peerq_parse_duration(const char* text, int64_t* milliseconds, peerq_error** error);

/** A record has named fields, and may have lists whose items are records too. Numbers are decimal, and flags
 * are "1" or "0". A name that ends in `_ms` is a duration or a Unix time in milliseconds. A field that this
 * header calls optional is absent if it has no value. Other text fields are always present, and may be
 * empty.
 *
 * A value is followed by a zero byte, which `*size` does not count. `size` may be NULL. */
size_t peerq_record_count(const peerq_record* record);
const char* peerq_record_name(const peerq_record* record, size_t index);
const char* peerq_record_value(const peerq_record* record, size_t index, size_t* size);
/** For bindings, whose calls are costly: stores what those two return for the first `count` indexes. Any
 * array may be NULL. */
void peerq_record_read(const peerq_record* record, size_t count, const char** names, const char** values,
                       size_t* sizes);
/** NULL if absent. */
const char* peerq_record_get(const peerq_record* record, const char* name, size_t* size);
/** An item of one of the record's lists, such as "messages"; NULL past the end. It belongs to `record`. */
const peerq_record* peerq_record_item(const peerq_record* record, const char* list, size_t index);
/** For bindings: stores the value with this name of the list's first `count` items, or else NULL and 0.
 * Returns how many of these items exist. Either array may be NULL. */
size_t peerq_record_item_field(const peerq_record* record, const char* list, const char* name, size_t count,
                               const char** values, size_t* sizes);
void peerq_record_free(peerq_record* record);

/** Opens or creates a data directory. Any number of processes may have it open at once.
 *
 * Options: max_disk_bytes, memory_budget, max_waiting_bytes, call_timeout, allow_memory_queues, yield_host
 * and log. Without `log`, warnings and errors go to standard error, as by peerq_log_print. With it, every
 * line of that level and above does, even if it must wait: debug, info, warning, error, or none.
 * The Celery transport sets celery_rules, here and in peerq_connect, because Celery
 * chooses the names of its queues and declares no durability. */
int peerq_open(const char* directory, const peerq_options* options, peerq_service** service,
               peerq_error** error);
/** Opens a directory as a peer of a cluster, and waits until the cluster has formed or added it.
 *
 * Options: those of peerq_open, except allow_memory_queues and yield_host; also shared, address, listen,
 * peers, credentials_file, key_file, second_key_file, zone, auto_join, election_timeout, forming_timeout,
 * plain_tcp, insecure, tls_certificate, tls_key and tls_authority. */
int peerq_open_peer(const char* directory, const peerq_options* options, peerq_service** service,
                    peerq_error** error);
/** Connects to the first server that answers. `addresses` are separated by commas.
 *
 * Options: user, password, key_file, insecure, connect_timeout, call_timeout, log, credentials_file,
 * tls_certificate, tls_key, tls_authority, and keep_alive, which here is the longest time between pings. */
int peerq_connect(const char* addresses, const peerq_options* options, peerq_service** service,
                  peerq_error** error);
/** Writes a new key for the option `key_file` of a cluster. It never overwrites a file. */
int peerq_create_key(const char* path, peerq_error** error);
/** Writes the private file for the option `credentials_file` of a new cluster, and beside it the public file
 * for the clients' `tls_authority`: cluster.public.pem for cluster.pem. It never overwrites a file. `hosts`
 * are the names, addresses or wildcards that clients dial beside the peers' own, separated by commas, or
 * NULL. Option: valid_for. */
int peerq_create_cluster_credentials(const char* path, const char* hosts, const peerq_options* options,
                                     peerq_error** error);
/** Replaces only the certificate in that file, atomically. `added_hosts` may be NULL. Option: valid_for. */
int peerq_renew_cluster_credentials(const char* path, const char* added_hosts, const peerq_options* options,
                                    peerq_error** error);
/** Closes the service now, which takes at most 10 s; waiting and later calls get PEERQ_CLOSED. It may be
 * repeated. Otherwise a service closes when it and all handles obtained from it are freed, or when the
 * process exits. */
int peerq_close(peerq_service* service, peerq_error** error);
/** As peerq_close, which allows 10 s for the calls that have started. PEERQ_TIMEOUT means that some were
 * unfinished; the service is closed anyway. It first waits for a close that another thread has begun. */
int peerq_close_within(peerq_service* service, int timeout_ms, peerq_error** error);
void peerq_service_free(peerq_service* service);

/** Creates the queue, or changes only the given options of the existing one. The options are those of `peerq
 * queue create`, such as visibility_timeout, deduplication_mode and window, and tag.KEY. */
int peerq_declare_queue(peerq_service* service, const char* name, const peerq_options* options,
                        peerq_queue** queue, peerq_error** error);
int peerq_open_queue(peerq_service* service, const char* name, peerq_queue** queue, peerq_error** error);
/** Deletes the queue and its messages. Option: force. */
int peerq_delete_queue(peerq_service* service, const char* name, const peerq_options* options,
                       peerq_error** error);
/** The names of the record are those of the queues, sorted. Option: prefix. */
int peerq_list_queues(peerq_service* service, const peerq_options* options, peerq_record** queues,
                      peerq_error** error);
/** The queue's options, with the names and values that peerq_declare_queue takes. */
int peerq_queue_options(peerq_queue* queue, peerq_record** options, peerq_error** error);
/** The names of all queue options but window and tag.KEY, each with its form, such as "TIME|none". */
int peerq_queue_option_forms(peerq_record** forms, peerq_error** error);
/** The queue's counters. Fields: ready, delayed, in_flight, parked, held, parked_groups, paused_groups,
 * moving, bytes, sent, arrived, received, redelivered, deleted, expired, dead_lettered, purged, cancelled,
 * dropped, redriven, duplicates and oldest_age_ms (optional), and the flags paused, at_in_flight_cap,
 * window_closed and at_rate_limit. */
int peerq_queue_statistics(peerq_queue* queue, peerq_record** statistics, peerq_error** error);
/** `removed` may be NULL. */
int peerq_queue_purge(peerq_queue* queue, uint64_t* removed, peerq_error** error);
int peerq_queue_pause(peerq_queue* queue, peerq_error** error);
int peerq_queue_resume(peerq_queue* queue, peerq_error** error);
void peerq_queue_free(peerq_queue* queue);

/** Returns when the message is durable. `id` is NULL or has room for PEERQ_ID_SIZE bytes.
 *
 * Options: timeout, and the options of a message, which are delay, deliver_at (RFC 3339), deliver_at_ms
 * (Unix time), time_to_live, priority, group_id, deduplication_id, unique_key, reply_to, correlation_id,
 * subject and attribute.KEY. */
int peerq_send(peerq_queue* queue, const void* body, size_t size, const peerq_options* options, char* id,
               peerq_error** error);
/** Leases one message. If none arrives within the option `wait`, it succeeds and `*message` is NULL. Options:
 * wait, visibility_timeout, keep_alive, attempt_id and timeout.
 *
 * With `keep_alive`, the library extends the lease whenever half of it has passed, up to the queue's
 * max_lease_time, until a call tries to settle the message or it is freed. If the lease is lost anyway,
 * peerq_message_lease_left_ms falls to 0. */
int peerq_receive(peerq_queue* queue, const peerq_options* options, peerq_message** message,
                  peerq_error** error);
int peerq_settle(peerq_message* message, int action, const peerq_options* options, peerq_error** error);
/** Settles by the field `receipt` of a message, later or in another process. */
int peerq_settle_receipt(peerq_queue* queue, const char* receipt, int action, const peerq_options* options,
                         peerq_error** error);

/** No zero byte follows it. */
const void* peerq_message_body(const peerq_message* message, size_t* size);
/** Both records belong to the message. Fields: id, receipt, queue, attempt, receive_count, priority,
 * sent_at_ms, group_id, reply_to, correlation_id and subject. is_crash_suspect is 1 if so many of its leases
 * in a row have expired that a consumer warns of it, and runs it alone.
 *
 * Its failures are described by the fields failure_cause, last_error, source_queue, origin_queue and
 * failure_attempts, and by the list "failures". That has the oldest failure first, and its items have the
 * fields queue, cause, error, attempts and at_ms. */
const peerq_record* peerq_message_fields(const peerq_message* message);
const peerq_record* peerq_message_attributes(const peerq_message* message);
/** For bindings, whose calls are costly: those two records as one text each, which belongs to the message.
 * The receipt is left out. Each field is `&NAME=VALUE`, in which a zero byte, `%`, `&` and `=` are written as
 * `%00`, `%25`, `%26` and `%3D`. Each item of a list is an empty field with the list's name, followed by
 * fields such as failures.cause. */
const char* peerq_message_packed_fields(const peerq_message* message);
const char* peerq_message_packed_attributes(const peerq_message* message);
/** The fields id and receive_count, without the cost of building the record. */
const char* peerq_message_id(const peerq_message* message);
int64_t peerq_message_receive_count(const peerq_message* message);
/** 0 once the lease has ended. */
int64_t peerq_message_lease_left_ms(const peerq_message* message);
/** 1 once an extension or PEERQ_FAIL has shown that the message was removed during its lease, as by
 * peerq_queue_cancel_running. The job should then end, and needs no settlement. */
int peerq_message_cancelled(const peerq_message* message);
/** Does not settle the message: unless it was settled, it is delivered again when its lease ends. */
void peerq_message_free(peerq_message* message);

/** Batches have 1 to 1,000 items. A batch call returns PEERQ_OK only if every item succeeded. If only items
 * failed, `*results` is set despite the error, and must be freed. Only a receive requires `results`.
 *
 * `each` is NULL, or has the options of each message, which may be NULL. `options` applies to all of them.
 * The options are those of peerq_send, and the batch also has `atomic`. A deduplication_id or unique_key in
 * `options` is refused if it would apply to several messages: put it into `each`. */
int peerq_send_batch(peerq_queue* queue, const void* const* bodies, const size_t* sizes,
                     const peerq_options* const* each, size_t count, const peerq_options* options,
                     peerq_results** results, peerq_error** error);
/** Like peerq_send_batch for any number of messages, even none, which it sends in consecutive batches. It has
 * the options of peerq_send, and `timeout` applies to each batch. Batches are sized to fit the limits that
 * the queue had when its handle was opened, so a small queue whose overflow is "block" only slows the call.
 * - If an argument or an option is wrong, or a body is larger than 16 MiB, nothing is sent and there are no
 *   results. Otherwise there is a result for each message.
 * - If a message of a standard queue fails, the call continues.
 * - If a message of a FIFO queue fails, the call continues without the rest of that group, so that the
 *   caller can send them again in order.
 * - If a batch fails as a whole, for example by a timeout, no further one is sent.
 *
 * A message that was left out gets the code of the failure, or PEERQ_CANCELLED if the outcome of that
 * failure is unknown. Give the messages deduplication ids if you may have to repeat the call. */
int peerq_send_many(peerq_queue* queue, const void* const* bodies, const size_t* sizes,
                    const peerq_options* const* each, size_t count, const peerq_options* options,
                    peerq_results** results, peerq_error** error);
/** Leases up to `max_messages` (an option, 1 by default), possibly none. It also has the option max_bytes,
 * and those of peerq_receive. */
int peerq_receive_batch(peerq_queue* queue, const peerq_options* options, peerq_results** results,
                        peerq_error** error);
/** Like peerq_receive_batch, from 1 to 64 queues of one service. `weights` is NULL for equal shares, or has a
 * number from 1 to 1,000 for each queue. The field `queue` of a message says where it came from. It does not
 * have the option attempt_id. */
int peerq_receive_from(peerq_queue* const* queues, const uint32_t* weights, size_t count,
                       const peerq_options* options, peerq_results** results, peerq_error** error);
/** The messages must be from one queue. */
int peerq_settle_batch(peerq_message* const* messages, size_t count, int action, const peerq_options* options,
                       peerq_results** results, peerq_error** error);

size_t peerq_results_count(const peerq_results* results);
/** NULL if the item succeeded. The error belongs to the results. */
const peerq_error* peerq_results_error(const peerq_results* results, size_t index);
/** Of a successful send. */
const char* peerq_results_id(const peerq_results* results, size_t index);
/** Of a successful send or publish. */
int peerq_results_deduplicated(const peerq_results* results, size_t index);
/** Of a successful publish outside a transaction: the number of subscribers that matched. */
size_t peerq_results_queues(const peerq_results* results, size_t index);
/** Of a request, an outcome, a backup, PEERQ_REJECT or PEERQ_DONE. The record belongs to the results. */
const peerq_record* peerq_results_record(const peerq_results* results, size_t index);
/** Hands a received message to the caller, who frees it. A second call with this index returns NULL. */
peerq_message* peerq_results_take_message(peerq_results* results, size_t index);
/** The next three functions serve bindings, whose calls are costly. They fill arrays of `count` elements
 * for the first `count` items, and with NULL or 0 where there is no value. Any array may be NULL.
 *
 * This one stores what peerq_results_error, _id, _deduplicated and _queues return. */
void peerq_results_read(const peerq_results* results, size_t count, const peerq_error** errors,
                        const char** ids, int* deduplicated, size_t* queues);
/** Stores the received messages that were not taken, and their bodies. The messages belong to the results,
 * and the caller must settle them: freeing the results does not release them. For a borrowed message, each
 * call of peerq_results_take_message returns a copy, which can outlive the results but has no keep_alive. */
int peerq_results_borrow_messages(peerq_results* results, size_t count, peerq_message** messages,
                                  const void** bodies, size_t* sizes, peerq_error** error);
/** Stores the value with this name among the peerq_message_fields of each borrowed message. */
void peerq_results_message_field(const peerq_results* results, const char* name, size_t count,
                                 const char** values, size_t* sizes);
/** Releases the received messages that were neither taken nor borrowed. */
void peerq_results_free(peerq_results* results);

/** A transaction collects acks and sends; committing applies all or none. It has a result for each send.
 * Committing does not empty it, so a commit that failed with PEERQ_HAPPENED_NO can be repeated. */
int peerq_transaction_new(peerq_service* service, peerq_transaction** transaction, peerq_error** error);
int peerq_transaction_ack(peerq_transaction* transaction, peerq_message* message, peerq_error** error);
/** An ack with a result, as by PEERQ_DONE. Options: result, attribute.KEY. */
int peerq_transaction_done(peerq_transaction* transaction, peerq_message* message,
                           const peerq_options* options, peerq_error** error);
/** An ack by receipt, for a message that another process holds. Options: result, attribute.KEY. */
int peerq_transaction_ack_receipt(peerq_transaction* transaction, peerq_queue* queue, const char* receipt,
                                  const peerq_options* options, peerq_error** error);
int peerq_transaction_send(peerq_transaction* transaction, peerq_queue* queue, const void* body, size_t size,
                           const peerq_options* options, peerq_error** error);
/** It counts as a send. Its result has the id of the first copy, or an empty id if no subscriber matched. */
int peerq_transaction_publish(peerq_transaction* transaction, peerq_topic* topic, const void* body,
                              size_t size, const peerq_options* options, peerq_error** error);
/** Options: timeout; wait_for_room, to wait for full queues whose overflow is "block". To be able to end that
 * wait at a shutdown, commit with peerq_transaction_start, and call peerq_call_stop. */
int peerq_transaction_commit(peerq_transaction* transaction, const peerq_options* options,
                             peerq_results** results, peerq_error** error);
void peerq_transaction_free(peerq_transaction* transaction);
/** 1 if its last commit failed only because a queue whose overflow is "block" had no room yet. It tells a job
 * when to give PEERQ_FAIL the cause "held_back". */
int peerq_transaction_held_back(const peerq_transaction* transaction);
/** 1 if its last commit or send failed because it is too large for a limit, however empty its
 * queues are. It tells a job when to give PEERQ_FAIL the cause "too_large". */
int peerq_transaction_too_large(const peerq_transaction* transaction);

/** These start the batch calls above, or a commit, without blocking. */
int peerq_send_start(peerq_queue* queue, const void* const* bodies, const size_t* sizes,
                     const peerq_options* const* each, size_t count, const peerq_options* options,
                     peerq_call** call, peerq_error** error);
/** Cancelling this call prevents further batches, and returns no results. */
int peerq_send_many_start(peerq_queue* queue, const void* const* bodies, const size_t* sizes,
                          const peerq_options* const* each, size_t count, const peerq_options* options,
                          peerq_call** call, peerq_error** error);
int peerq_receive_start(peerq_queue* queue, const peerq_options* options, peerq_call** call,
                        peerq_error** error);
int peerq_receive_from_start(peerq_queue* const* queues, const uint32_t* weights, size_t count,
                             const peerq_options* options, peerq_call** call, peerq_error** error);
int peerq_settle_start(peerq_message* const* messages, size_t count, int action, const peerq_options* options,
                       peerq_call** call, peerq_error** error);
int peerq_transaction_start(peerq_transaction* transaction, const peerq_options* options, peerq_call** call,
                            peerq_error** error);
/** A descriptor that becomes readable when the call has ended. Poll it; do not read or close it. */
int peerq_call_fd(const peerq_call* call);
/** Returns 1 if the call has ended, or 0 after a signal or `timeout_ms`. A negative one is no limit. */
int peerq_call_wait(const peerq_call* call, int timeout_ms);
/** Waits for the call to end, and returns what its blocking form would. It can be called once. */
int peerq_call_finish(peerq_call* call, peerq_results** results, peerq_error** error);
/** Ends the call at once. A receive ends with PEERQ_CANCELLED and its messages are released. A wait for an
 * outcome also ends with PEERQ_CANCELLED, and so does a backup, once it has removed its partial copy. Any
 * other call that was still running may yet take effect, and ends with PEERQ_OUTCOME_UNKNOWN. */
void peerq_call_cancel(peerq_call* call);
/** For a program that is shutting down: cancels the call unless it ends within 2 s. It does not block. A
 * commit that waits for room ends at once, with PEERQ_CANCELLED. peerq_close waits no longer for a stopped
 * call, so stop the last settlements to exit promptly even if the server is gone. */
void peerq_call_stop(peerq_call* call);
/** Cancels the call unless it was finished. */
void peerq_call_free(peerq_call* call);

/** Quick calls are for interpreters, which handle signals only between C functions. Each starts a call for
 * one message and waits up to `wait_ms`. If the call ends in that time, it returns what the blocking form
 * would, and `*call` is NULL. Otherwise, and always if `wait_ms` is 0, it sets only `*call`, as a `_start`
 * form does. If no descriptor is left after the wait, a receive fails and any other call keeps waiting.
 *
 * `id` and `deduplicated` may be NULL. */
int peerq_send_quick(peerq_queue* queue, const void* body, size_t size, const peerq_options* options,
                     char* id, int* deduplicated, int wait_ms, peerq_call** call, peerq_error** error);
/** `body` and `size` are those of peerq_message_body, and may be NULL. */
int peerq_receive_quick(peerq_queue* queue, const peerq_options* options, peerq_message** message,
                        const void** body, size_t* size, int wait_ms, peerq_call** call, peerq_error** error);
int peerq_settle_quick(peerq_message* message, int action, const peerq_options* options, int wait_ms,
                       peerq_call** call, peerq_error** error);

/** A consumer needs one commit for a message instead of two, because an ack can also receive the next
 * message. The ack is still durable when it returns. A consumer keeps leases alive. Options: wait,
 * visibility_timeout, and may_wait_longer, which lets an idle client add an hour to the wait to save
 * traffic. Set it if the loop just calls again after an empty wait.
 *
 * The consumers of one service and queue form one worker if they agree in visibility_timeout, prefetch,
 * batch_size, batch_wait and isolate_last_attempts. Unless that is false, a job that may be crashing runs
 * alone in its worker (S71).
 *
 * A message that was received ahead returns as if it had not been leased (S110) when:
 * - the loop does not ask for it within 50 ms;
 * - the same process sends or publishes a message of a higher priority, or any message if the queue's
 *   deduplication_mode is keep_first or keep_last;
 * - the consumer is freed, the service is closed, or the process exits;
 * - the same service reads the queue's statistics, purges or pauses it, receives from it or starts another
 *   worker of it. A receive waits up to 100 ms for the message to return, but peerq_receive_start and
 *   calls with a `wait_ms` of 0 do not block.
 *
 * Its attempt number and the queue's counter `received` have then risen. Its receive count and `redelivered`
 * have not, and a unique job keeps its id. If the process is killed or calls `_exit` first, the receive
 * count has risen too, and the message returns when its lease ends.
 *
 * Nothing is received ahead from a queue with max_receives, where a kill could use up a message's last
 * attempt. A running loop notices a change of that option within a second. A message also takes two commits
 * if the loop did not come back within 50 ms of its previous ack, if the lease is shorter than 1 s, or if
 * the queue has a rate limit or several spread partitions. In a FIFO queue, only a message of another group
 * can be received ahead. Where weighted priorities take turns, that needs the option worker. So it does where
 * groups take turns, while a server or peer is of 0.6.0.
 *
 * The option worker says that the loop does nothing between its jobs. It then has a window, as a C++ Consumer
 * does (S126), whose size the option prefetch fixes. Unlike the single message above, the window is also used
 * in a queue with max_receives. With it, peerq_consumer_next can end at once even if `wait_ms` is 0.
 *
 * With batch_size (1 to 1,000, by default 100) or batch_wait (by default 0), it takes batches (S128). */
int peerq_consumer_new(peerq_queue* queue, const peerq_options* options, peerq_consumer** consumer,
                       peerq_error** error);
/** Like peerq_receive_quick. It logs a warning before it returns a job that may have killed earlier processes
 * (S94). If you use a peerq_log, read it before you run the job. */
int peerq_consumer_next(peerq_consumer* consumer, peerq_message** message, const void** body, size_t* size,
                        int wait_ms, peerq_call** call, peerq_error** error);
/** Like peerq_settle_quick with PEERQ_ACK. The other settle functions also take a consumer's messages. */
int peerq_consumer_ack(peerq_consumer* consumer, peerq_message* message, int wait_ms, peerq_call** call,
                       peerq_error** error);
/** Like peerq_consumer_ack, but while the window is open, it returns at once and sets `*call` to NULL. The
 * delete then follows within the hold time (S126). If it fails and the message may return, that is only
 * logged. It leaves a message alone that this process has already settled. */
int peerq_consumer_ack_later(peerq_consumer* consumer, peerq_message* message, int wait_ms, peerq_call** call,
                             peerq_error** error);
/** The part of peerq_consumer_ack_later that never waits. Returns 1 if that was enough. Otherwise it returns
 * 0, and the caller must still ack the message, which also reports any error. */
int peerq_consumer_try_ack_later(peerq_consumer* consumer, peerq_message* message);
/** Ends the consumer's last job without blocking: its delete and the sends of `transaction` commit together
 * or not at all, and share that commit with other jobs (S127). On success it empties the transaction for
 * the next job. With NULL, nothing is sent. The message may be freed at once.
 *
 * While a queue whose overflow is "block" has no room, the consumer keeps the lease and returns no other job:
 * with the option worker, peerq_consumer_next then outlasts its `wait`. Sends that can never fit reject the
 * message, and any other refusal but a full disk fails the job. Both are only logged.
 *
 * For a batch, pass its first message. The call then applies to each job that you have not settled. */
int peerq_consumer_ack_and(peerq_consumer* consumer, peerq_message* message, peerq_transaction* transaction,
                           peerq_error** error);
/** Like peerq_consumer_next, for a consumer that takes batches. The results are those of peerq_receive_batch,
 * and have no items after an empty wait. End each batch with peerq_consumer_ack_and or with the next
 * function, unless you settle all of its messages yourself. Before that, take or borrow every message, or
 * free the results, which releases the others. */
int peerq_consumer_next_batch(peerq_consumer* consumer, peerq_results** results, int wait_ms,
                              peerq_call** call, peerq_error** error);
/** Says that the consumer's last batch, whose first message this is, has failed. It does not block. If the
 * batch has several jobs, those that you have not settled use no attempt, and come next in batches of one. A
 * batch of one returns as by PEERQ_FAIL. Option: reason. */
int peerq_consumer_fail_batch(peerq_consumer* consumer, peerq_message* message, const peerq_options* options,
                              peerq_error** error);
/** A quick call that commits the deletes and sends that wait, releases what was received ahead, and ends with
 * their answers. Sends that find no room keep waiting until the worker's last consumer is freed. Their jobs
 * then return without using an attempt. */
int peerq_consumer_flush(peerq_consumer* consumer, int wait_ms, peerq_call** call, peerq_error** error);
/** Starts what peerq_consumer_flush does. It waits at most 100 ms for that, and not at all if the last call
 * for a job or a batch had a `wait_ms` of 0. */
void peerq_consumer_free(peerq_consumer* consumer);

/** Sends a message and waits for its outcome, up to the option `timeout`. A job that failed is an outcome,
 * not an error. PEERQ_OUTCOME_UNKNOWN means that the wait ended first. The options are those of peerq_send,
 * and `timeout` also limits how long the message lives and how long its outcome is kept.
 *
 * Fields of the outcome: id, kind (done, failed, expired or cancelled), result, attribute.KEY, cause and
 * error. */
int peerq_request(peerq_queue* queue, const void* body, size_t size, const peerq_options* options,
                  peerq_record** outcome, peerq_error** error);
/** Sends a request without waiting. The option `timeout` is required: the message expires then, and its
 * outcome is kept until then. `id` and the other options are as in peerq_send. */
int peerq_send_request(peerq_queue* queue, const void* body, size_t size, const peerq_options* options,
                       char* id, peerq_error** error);
/** Waits for the outcome of an earlier request. PEERQ_TIMEOUT means that it has none yet. Option: timeout. */
int peerq_outcome(peerq_queue* queue, const char* id, const peerq_options* options, peerq_record** outcome,
                  peerq_error** error);
/** These start the three calls above. Each has one result: see peerq_results_record and peerq_results_id. */
int peerq_request_start(peerq_queue* queue, const void* body, size_t size, const peerq_options* options,
                        peerq_call** call, peerq_error** error);
int peerq_send_request_start(peerq_queue* queue, const void* body, size_t size, const peerq_options* options,
                             peerq_call** call, peerq_error** error);
int peerq_outcome_start(peerq_queue* queue, const char* id, const peerq_options* options, peerq_call** call,
                        peerq_error** error);
/** Like peerq_send, to the queue that the message names in `reply_to`, and with its correlation id. It does
 * not settle the message. `id` is empty if that queue has ended with its requester's session. */
int peerq_reply(peerq_message* message, const void* body, size_t size, const peerq_options* options, char* id,
                peerq_error** error);

/** The following calls on a queue all take the option `timeout`. An id has 32 hex digits in either case, with
 * or without the dashes of a UUID. An output that is a number may be NULL.
 *
 * Reads a page of messages without leasing them. Its field `next` is the option `after` of the next page.
 * Options: after, max_messages (100 by default), with_body, stale_ok, and status (ready, delayed, in_flight
 * or parked). The page has the fields next (optional) and applied, and the list "messages", whose items are
 * like the record of peerq_queue_get. With the option packed, an item has only the fields body and packed.
 * That has the others in the form of peerq_message_packed_fields, where an optional one may also be empty. */
int peerq_queue_list(peerq_queue* queue, const peerq_options* options, peerq_record** page,
                     peerq_error** error);
/** The same for ready messages: grouped ones in send order, then the others by falling priority. It does not
 * have the option `status`. */
int peerq_queue_peek(peerq_queue* queue, const peerq_options* options, peerq_record** page,
                     peerq_error** error);
/** Reads one message without leasing it. Option: stale_ok.
 *
 * Fields: id, status, body, attribute.KEY, size, attempt, receive_count, priority, group_id, reply_to,
 * correlation_id, subject, sent_at_ms, lease_left_ms, is_dead_letter and applied; the optional due_at_ms,
 * expires_at_ms and unique_key; and its failures, as in peerq_message_fields. */
int peerq_queue_get(peerq_queue* queue, const char* id, const peerq_options* options, peerq_record** message,
                    peerq_error** error);
/** Says why a message cannot be delivered now. Fields: status, group_id, and text, which is a sentence. The
 * items of the list "holds" have the fields kind, until_ms (optional) and receipt. */
int peerq_queue_explain(peerq_queue* queue, const char* id, const peerq_options* options,
                        peerq_record** explanation, peerq_error** error);
/** Makes any number of parked messages ready, with receive count 0. Other ids are skipped. `timeout` applies
 * to each batch of 1,000, and after a failure `*kicked` counts the messages of the earlier batches. */
int peerq_queue_kick(peerq_queue* queue, char const* const* ids, size_t count, const peerq_options* options,
                     uint64_t* kicked, peerq_error** error);
/** Kicks up to `max_messages` (an option, at most and by default 1,000) parked messages. */
int peerq_queue_kick_all(peerq_queue* queue, const peerq_options* options, uint64_t* kicked,
                         peerq_error** error);
/** Ends the retry delays of any number of messages, which keep their receive counts. Other messages are
 * skipped, also those that their sender has delayed. `timeout` applies to each batch of 1,000. */
int peerq_queue_retry_now(peerq_queue* queue, char const* const* ids, size_t count,
                          const peerq_options* options, uint64_t* retried, peerq_error** error);
/** Ends all retry delays of the queue. */
int peerq_queue_retry_all_now(peerq_queue* queue, const peerq_options* options, uint64_t* retried,
                              peerq_error** error);
/** Removes a message that is not in flight. `*removed` is 0 if it was already gone. */
int peerq_queue_cancel(peerq_queue* queue, const char* id, const peerq_options* options, int* removed,
                       peerq_error** error);
/** Also removes a message that is in flight. Its worker finds out when it next extends the lease. */
int peerq_queue_cancel_running(peerq_queue* queue, const char* id, const peerq_options* options, int* removed,
                               peerq_error** error);
/** Removes the waiting message that holds a unique key. `*removed` is 0 if there is none. Option: group_id,
 * for a queue with the deduplication_scope group. */
int peerq_queue_cancel_by_key(peerq_queue* queue, const void* key, size_t size, const peerq_options* options,
                              int* removed, peerq_error** error);
/** Counts the sends that were not stored because they repeated a deduplication id or a unique key. */
int peerq_queue_duplicates(peerq_queue* queue, const peerq_options* options, uint64_t* count,
                           peerq_error** error);
/** Waits until the queue has no ready, delayed, leased or moving message, so settle your own messages first.
 * `*parked` counts those that wait for an operator; it may be null. Option: timeout, by default none. */
int peerq_queue_wait_until_empty(peerq_queue* queue, const peerq_options* options, uint64_t* parked,
                                 peerq_error** error);
/** The same on a thread of its own, until peerq_call_cancel ends it with PEERQ_CANCELLED. Its one result has
 * a record with the field `parked`. */
int peerq_queue_wait_until_empty_start(peerq_queue* queue, const peerq_options* options, peerq_call** call,
                                       peerq_error** error);

/** Sends one dead letter again with a new id, and removes it from `queue`. Option: target. Fields: queue and
 * id. */
int peerq_queue_retry_dead_letter(peerq_queue* queue, const char* id, const peerq_options* options,
                                  peerq_record** retried, peerq_error** error);
/** Starts a durable background job that moves the dead letters in `queue` back. Options: target, source,
 * rate, max_messages, all_messages and causes. The causes are separated by commas, and can be attempts,
 * rejected, time_to_live, retention and overflow. */
int peerq_queue_redrive(peerq_queue* queue, const peerq_options* options, peerq_error** error);
/** Counts what a redrive with these options would move. */
int peerq_queue_redrive_dry_run(peerq_queue* queue, const peerq_options* options, uint64_t* count,
                                peerq_error** error);
/** Describes the running or last redrive. `*status` is NULL if there never was one. Fields: moved, skipped,
 * failed, total, last_error (the name of a code), finished, stopped, started_at_ms, target and rate. */
int peerq_queue_redrive_status(peerq_queue* queue, const peerq_options* options, peerq_record** status,
                               peerq_error** error);
int peerq_queue_stop_redrive(peerq_queue* queue, const peerq_options* options, peerq_error** error);

/** Creates or replaces a schedule. `specification` is such as "every 5m" or "0 3 * * mon-fri". Options: zone,
 * missed (one, none or all), and those of a message except its delay. A deduplication_id needs a queue whose
 * deduplication_mode is keep_first or keep_last. */
int peerq_queue_put_schedule(peerq_queue* queue, const char* name, const char* specification,
                             const void* body, size_t size, const peerq_options* options,
                             peerq_error** error);
/** The items of the list "schedules" have the fields name, specification, zone, missed, next_ms (optional),
 * sent, lost and missed_runs. */
int peerq_queue_schedules(peerq_queue* queue, const peerq_options* options, peerq_record** schedules,
                          peerq_error** error);
/** `*removed` is 0 if there was no such schedule. */
int peerq_queue_remove_schedule(peerq_queue* queue, const char* name, const peerq_options* options,
                                int* removed, peerq_error** error);

/** Reads a page of the groups that have messages, or are paused or parked. Options: after, max_groups, and
 * state (parked or paused). The page has the field next (optional) and the list "groups", whose items have
 * the fields group_id, messages, ready, in_flight, open, paused, parked, held_until_ms (optional),
 * blocked_by (optional: the id of the message at which a FIFO group has stopped), parked_by_failure and
 * last_error (of that message). */
int peerq_queue_list_groups(peerq_queue* queue, const peerq_options* options, peerq_record** page,
                            peerq_error** error);
int peerq_queue_pause_group(peerq_queue* queue, const void* group_id, size_t size,
                            const peerq_options* options, peerq_error** error);
int peerq_queue_resume_group(peerq_queue* queue, const void* group_id, size_t size,
                             const peerq_options* options, peerq_error** error);
int peerq_queue_park_group(peerq_queue* queue, const void* group_id, size_t size,
                           const peerq_options* options, peerq_error** error);
/** Also resets the receive count of the group's first message. */
int peerq_queue_resume_parked_group(peerq_queue* queue, const void* group_id, size_t size,
                                    const peerq_options* options, peerq_error** error);
/** Resumes every group that a failure has parked, and with the option all_groups the other parked ones too.
 * `resumed` may be NULL. */
int peerq_queue_resume_parked_groups(peerq_queue* queue, const peerq_options* options, uint64_t* resumed,
                                     peerq_error** error);

/** Topics share their names with queues. A missing one is PEERQ_QUEUE_NOT_FOUND.
 *
 * Creates the topic, or opens the existing one. Options: type, partitions, placement, beside. */
int peerq_declare_topic(peerq_service* service, const char* name, const peerq_options* options,
                        peerq_topic** topic, peerq_error** error);
int peerq_open_topic(peerq_service* service, const char* name, peerq_topic** topic, peerq_error** error);
/** Fields: name, type, partitions, placement (optional), family and created_at_ms. Each item of the list
 * "subscriptions" has the field queue and the list "subjects", whose items have the field prefix. It also
 * has these properties of the queue: type, max_message_size, deduplication_mode, deduplication_window_ms,
 * deduplication_scope, drops_oldest and time_to_live_ms (optional). */
int peerq_describe_topic(peerq_service* service, const char* name, peerq_record** description,
                         peerq_error** error);
/** The names of the record are those of the topics, sorted. Option: prefix. */
int peerq_list_topics(peerq_service* service, const peerq_options* options, peerq_record** topics,
                      peerq_error** error);
/** The subscribed queues and their messages stay. */
int peerq_delete_topic(peerq_service* service, const char* name, peerq_error** error);
/** Declares the queue `name` as peerq_declare_queue does, and subscribes it. Set the option `subjects` once
 * for each prefix, because a comma does not separate them. Without one, a new subscriber gets every message,
 * and an existing one keeps its subjects unless the option `resubscribe` is "replace". A call that would take
 * a subject from the queue is refused, unless that option is "add" or "replace". `queue` may be NULL. It
 * needs a quorum, except that a starting peer may log a warning and answer from its own catalog. */
int peerq_topic_subscribe(peerq_topic* topic, const char* name, const peerq_options* options,
                          peerq_queue** queue, peerq_error** error);
/** The queue and its messages stay. `*removed` is 0 if it was no subscriber; `removed` may be NULL. */
int peerq_topic_unsubscribe(peerq_topic* topic, const char* name, int* removed, peerq_error** error);
/** The counters published and unmatched. */
int peerq_topic_statistics(peerq_topic* topic, peerq_record** statistics, peerq_error** error);
void peerq_topic_free(peerq_topic* topic);

/** Stores the message durably in every subscriber that matches the option `subject`, or in none. `*queues` is
 * their number: if it is 0, the message was stored nowhere. `queues` may be NULL. The options are those of
 * peerq_send. */
int peerq_publish(peerq_topic* topic, const void* body, size_t size, const peerq_options* options,
                  size_t* queues, peerq_error** error);
/** Like peerq_send_batch and peerq_send_start. See peerq_results_queues. */
int peerq_publish_batch(peerq_topic* topic, const void* const* bodies, const size_t* sizes,
                        const peerq_options* const* each, size_t count, const peerq_options* options,
                        peerq_results** results, peerq_error** error);
int peerq_publish_start(peerq_topic* topic, const void* const* bodies, const size_t* sizes,
                        const peerq_options* const* each, size_t count, const peerq_options* options,
                        peerq_call** call, peerq_error** error);

/** This call and the next describe the peer, the directory's host or the connected server. Fields: alive,
 * ready, reason and without_quorum_ms (optional). */
int peerq_readiness(peerq_service* service, peerq_record** readiness, peerq_error** error);
/** Options: max_queues and max_users. Fields: queues_omitted, users_omitted, failed_sends, spread_shards,
 * tolerated_failures (optional), and the following, whose names begin with a prefix and a dot, as in
 * "totals.ready":
 * - totals: queues, ready, delayed, in_flight, parked, bytes and oldest_age_ms
 * - usage: requests, bytes_in and bytes_out
 * - disk: used_bytes, free_bytes (optional), limit_bytes, send_room_bytes, is_slow, is_low and refusals
 * - memory: resident_bytes (optional), budget_bytes, unsaved_bytes and waiting_bytes
 * - send_latency, commit_latency and checkpoint_latency: count and sum_us
 *
 * The record has these lists, whose items have these fields:
 * - "send_latency.buckets", "commit_latency.buckets" and "checkpoint_latency.buckets": bound_us, which the
 *   last bucket lacks, and count, which is not cumulative
 * - "queues": name, partition, is_leader, and those of peerq_queue_statistics
 * - "users": id, name, usage.requests, usage.bytes_in and usage.bytes_out
 * - "shards": name, leader, is_leader, is_stopped, term, elections, applied, lag and follower_lag
 * - "links": peer and is_connected */
int peerq_metrics(peerq_service* service, const peerq_options* options, peerq_record** metrics,
                  peerq_error** error);
/** Confirms that a wall clock jump of more than a day was time that really passed. */
int peerq_confirm_clock(peerq_service* service, peerq_error** error);
/** Writes a backup to an empty or missing directory on this machine. Options: bytes_per_second and check. The
 * summary has the fields bytes and omissions, which says what the backup lacks, or is empty. */
int peerq_backup(peerq_service* service, const char* directory, const peerq_options* options,
                 peerq_record** summary, peerq_error** error);
/** A backup blocks on disk I/O, so this call has a thread of its own, for which peerq_call_free waits up
 * to 2 s. */
int peerq_backup_start(peerq_service* service, const char* directory, const peerq_options* options,
                       peerq_call** call, peerq_error** error);

/** A log keeps lines of the option `level` and above: debug, info, warning (the default) or error. The
 * library never waits for its reader: while 1,000 lines are unread, it counts and drops further ones.
 *
 * A log does not keep its services open. If several processes have a directory open, warnings about its disk
 * go to the process that is its host. A forked child needs a log of its own. */
int peerq_log_new(const peerq_options* options, peerq_log** log, peerq_error** error);
/** A service that is opened with `options` writes to `log`, also while it opens or fails to. Several services
 * may share a log. Such a service writes to standard error only if it has the option `log`. */
int peerq_options_set_log(peerq_options* options, peerq_log* log, peerq_error** error);
/** A descriptor that is readable while there are unread lines, and from the end of the log's last service
 * until the next read. Poll it; do not read or close it. */
int peerq_log_fd(const peerq_log* log);
/** Takes all unread lines, possibly none, without waiting. The items of the list "lines" have the fields
 * level, text, at_ms and source, which is the service's directory or addresses.
 *
 * The field `dropped` counts the lines that were lost after these. The field `services` counts the services
 * that are open, or opening, with this log. A reader can end when it has fallen to 0. */
int peerq_log_read(peerq_log* log, peerq_record** lines, peerq_error** error);
/** Writes a warning or an error, which may have several lines, to the default log (S125), and ignores lower
 * levels. It never waits: what exceeds the rate limit or finds standard error full is counted instead. */
int peerq_log_print(const char* level, const char* text, peerq_error** error);
/** Closes the descriptor. Later lines are discarded. */
void peerq_log_free(peerq_log* log);

#pragma GCC visibility pop
#ifdef __cplusplus
}
#endif
#endif
