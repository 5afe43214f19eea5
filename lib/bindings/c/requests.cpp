// Requests, their outcomes, and replies. `done` is a settlement, in messages.cpp.

#include "bindings/c/calls.hpp"
#include "bindings/c/options.hpp"
#include "bindings/c/records.hpp"

namespace peerq::c {

namespace {

RequestOptions prepare_request(const peerq_options* options, const std::stop_token& stop = {}) {
  RequestOptions request{.message = read_send(options, "a request"), .stop = stop};
  request.timeout = request.message.timeout;
  return request;
}

OutcomeOptions read_outcome_wait(const peerq_options* options, const std::stop_token& stop = {}) {
  OptionReader in(options);
  OutcomeOptions waiting{.timeout = read_timeout(in), .stop = stop};
  in.finish("the wait for an outcome");
  return waiting;
}

}  // namespace

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

int peerq_request(peerq_queue* queue, const void* body, size_t size, const peerq_options* options,
                  peerq_record** outcome, peerq_error** error) {
  return returning_record(outcome, "outcome", error, [&] {
    const auto& to = use_handle<QueueHandle>(queue, "queue");
    return to.queue.request(bytes_argument(body, size, "body"), prepare_request(options));
  });
}

int peerq_request_start(peerq_queue* queue, const void* body, size_t size, const peerq_options* options,
                        peerq_call** call, peerq_error** error) {
  return returning(call, "call", error, [&] {
    const auto& to = use_handle<QueueHandle>(queue, "queue");
    auto started = make_pollable_call(to.service, CallState::Kind::long_change);
    const RequestOptions request = prepare_request(options, started->state->stop_token());
    to.queue.request_async(bytes_argument(body, size, "body"), request, record_completion_of(started->state),
                           RunOn::any_thread);
    return started;
  });
}

int peerq_send_request(peerq_queue* queue, const void* body, size_t size, const peerq_options* options,
                       char* id, peerq_error** error) {
  store_optional(id, '\0');
  return guarded(error, [&] {
    const auto& to = use_handle<QueueHandle>(queue, "queue");
    const Sent sent =
        to.queue.send_request(bytes_argument(body, size, "body"), prepare_request(options)).value();
    store_id(sent.id, id);
  });
}

int peerq_send_request_start(peerq_queue* queue, const void* body, size_t size, const peerq_options* options,
                             peerq_call** call, peerq_error** error) {
  return returning(call, "call", error, [&] {
    const auto& to = use_handle<QueueHandle>(queue, "queue");
    auto started = make_pollable_call(to.service, CallState::Kind::long_change);
    const RequestOptions request = prepare_request(options, started->state->stop_token());
    to.queue.send_request_async(bytes_argument(body, size, "body"), request,
                                single_completion_of(started->state), RunOn::any_thread);
    return started;
  });
}

int peerq_outcome(peerq_queue* queue, const char* id, const peerq_options* options, peerq_record** outcome,
                  peerq_error** error) {
  return returning_record(outcome, "outcome", error, [&] {
    const auto& of = use_handle<QueueHandle>(queue, "queue");
    return of.queue.outcome(id_argument(id, "id"), read_outcome_wait(options));
  });
}

int peerq_outcome_start(peerq_queue* queue, const char* id, const peerq_options* options, peerq_call** call,
                        peerq_error** error) {
  return returning(call, "call", error, [&] {
    const auto& of = use_handle<QueueHandle>(queue, "queue");
    auto started = make_pollable_call(of.service, CallState::Kind::wait);
    const OutcomeOptions waiting = read_outcome_wait(options, started->state->stop_token());
    of.queue.outcome_async(id_argument(id, "id"), waiting, record_completion_of(started->state),
                           RunOn::any_thread);
    return started;
  });
}

int peerq_reply(peerq_message* message, const void* body, size_t size, const peerq_options* options, char* id,
                peerq_error** error) {
  store_optional(id, '\0');
  return guarded(error, [&] {
    const Delivery& request = use_handle<MessageHandle>(message, "message").lease.delivery();
    const SendOptions sending = read_send(options, "a reply");
    const Replied replied = request.reply(bytes_argument(body, size, "body"), sending).value();
    if (!replied.requester_gone) store_id(replied.id, id);
  });
}
