/* Makes one call of defaults.py through the C interface: DIRECTORY CALL ARGUMENT... NAME=VALUE... */

#include <peerq.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static peerq_error* error = NULL;
static peerq_service* service = NULL;
static peerq_options* options = NULL;

static void need(int code) {
  if (code == PEERQ_OK) return;
  fprintf(stderr, "%s\n", peerq_error_text(error));
  exit(1);
}

static peerq_queue* queue_named(const char* name) {
  peerq_queue* queue = NULL;
  need(peerq_open_queue(service, name, &queue, &error));
  return queue;
}

/* The first argument names the queue or topic, and the last is a body. */
static void make_send(const char* call, char** arguments) {
  const void* bodies[8] = {NULL};
  size_t sizes[8] = {0};
  size_t count = 0;
  for (; count < 8 && arguments[count + 1] != NULL; ++count) {
    bodies[count] = arguments[count + 1];
    sizes[count] = strlen(arguments[count + 1]);
  }
  if (strcmp(call, "publish") == 0) {
    peerq_topic* topic = NULL;
    need(peerq_open_topic(service, arguments[0], &topic, &error));
    need(peerq_publish_batch(topic, bodies, sizes, NULL, count, options, NULL, &error));
    peerq_topic_free(topic);
    return;
  }
  peerq_queue* const queue = queue_named(arguments[0]);
  peerq_record* outcome = NULL;
  if (strcmp(call, "send") == 0) {
    need(peerq_send(queue, bodies[0], sizes[0], options, NULL, &error));
  } else if (strcmp(call, "batch") == 0) {
    need(peerq_send_batch(queue, bodies, sizes, NULL, count, options, NULL, &error));
  } else if (strcmp(call, "many") == 0) {
    need(peerq_send_many(queue, bodies, sizes, NULL, count, options, NULL, &error));
  } else if (strcmp(call, "request") == 0) {
    need(peerq_request(queue, bodies[0], sizes[0], options, &outcome, &error));
  } else if (strcmp(call, "send_request") == 0) {
    need(peerq_send_request(queue, bodies[0], sizes[0], options, NULL, &error));
  } else if (strcmp(call, "schedule") == 0) {
    need(peerq_queue_put_schedule(queue, arguments[1], arguments[2], bodies[2], sizes[2], options, &error));
  } else {
    abort();
  }
  peerq_record_free(outcome);
  peerq_queue_free(queue);
}

static void make_call(const char* call, char** arguments) {
  peerq_queue* queue = NULL;
  peerq_topic* topic = NULL;
  if (strcmp(call, "declare") == 0) {
    need(peerq_declare_queue(service, arguments[0], options, &queue, &error));
  } else if (strcmp(call, "topic") == 0) {
    need(peerq_declare_topic(service, arguments[0], options, &topic, &error));
  } else if (strcmp(call, "subscribe") == 0) {
    need(peerq_open_topic(service, arguments[0], &topic, &error));
    need(peerq_topic_subscribe(topic, arguments[1], options, NULL, &error));
  } else if (strcmp(call, "release") == 0 || strcmp(call, "nack") == 0) {
    peerq_message* message = NULL;
    queue = queue_named(arguments[0]);
    need(peerq_receive(queue, NULL, &message, &error));
    need(peerq_settle(message, strcmp(call, "nack") == 0 ? PEERQ_NACK : PEERQ_RELEASE, options, &error));
    peerq_message_free(message);
  } else {
    make_send(call, arguments);
  }
  peerq_queue_free(queue);
  peerq_topic_free(topic);
}

int main(int count, char** words) {
  need(peerq_options_new(&options, &error));
  for (int i = 3; i < count; ++i) {
    char* const equals = strchr(words[i], '=');
    if (equals == NULL) continue;
    *equals = '\0';
    need(peerq_options_set(options, words[i], equals + 1, &error));
    words[i] = NULL; /* ends the arguments */
  }
  need(peerq_open(words[1], NULL, &service, &error));
  make_call(words[2], words + 3);
  need(peerq_close(service, &error));
  return 0;
}
