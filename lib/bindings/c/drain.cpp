// The wait until a queue is empty, on the caller's thread or on one of its own.

#include <system_error>

#include "bindings/c/calls.hpp"
#include "bindings/c/options.hpp"
#include "os/threads.hpp"

namespace peerq::c {

namespace {

DrainOptions read_drain_options(const peerq_options* options) {
  OptionReader in(options);
  DrainOptions draining{.timeout = read_timeout(in)};
  in.finish("the wait for an empty queue");
  return draining;
}

/// **Errors** throws limit_exceeded.
std::thread start_drain_thread(const Queue& queue, DrainOptions options, const SharedCall& call) {
  options.stop = call->stop_token();
  auto run = [queue, options = std::move(options), answer = record_completion_of(call)] {
    answer(detail::unless_out_of_memory<Drained>([&] { return queue.wait_until_empty(options); }));
  };
  try {
    return os::start_thread("peerq-drain", std::move(run));
  } catch (const std::system_error& failure) {
    refuse(errc::limit_exceeded, "the thread of the wait cannot be started: " + failure.code().message());
  }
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
    auto started = make_pollable_call(of.service, CallState::Kind::wait);
    started->thread = start_drain_thread(of.queue, read_drain_options(options), started->state);
    return started;
  });
}
