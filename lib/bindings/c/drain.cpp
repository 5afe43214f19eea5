// The wait until a queue is empty, on the caller's thread or on one of its own.

#include "bindings/c/calls.hpp"
#include "bindings/c/options.hpp"

namespace peerq::c {

namespace {

DrainOptions read_drain_options(const peerq_options* options) {
  OptionReader in(options);
  DrainOptions draining{.timeout = read_timeout(in)};
  in.finish("the wait for an empty queue");
  return draining;
}

}  // namespace

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

int peerq_queue_wait_until_empty(peerq_queue* queue, const peerq_options* options, uint64_t* parked,
                                 peerq_error** error) {
  return counting(parked, error, [&] {
    const auto& of = use_handle<QueueHandle>(queue, "queue");
    return of.queue.wait_until_empty(read_drain_options(options)).value().parked;
  });
}

int peerq_queue_wait_until_empty_start(peerq_queue* queue, const peerq_options* options, peerq_call** call,
                                       peerq_error** error) {
  return returning(call, "call", error, [&] {
    const auto& of = use_handle<QueueHandle>(queue, "queue");
    auto wait = [drained = of.queue, timeout = read_drain_options(options).timeout](std::stop_token stop) {
      return drained.wait_until_empty({.timeout = timeout, .stop = std::move(stop)});
    };
    return start_on_thread<Drained>(of.service, CallState::Kind::wait, "peerq-drain", "the wait", wait);
  });
}
