#include "node/remote/direct_route.hpp"

#include "node/remote/server/call_handler.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::remote {

namespace {

thread_local const DirectRoute* answering_route = nullptr;

}  // namespace

void DirectRoute::submit(const LazyBatch<port::Call>& calls, SteadyTime now) {
  const auto server = server_.lock();
  if (server == nullptr) return;
  PEERQ_ASSERT(admitted_.empty());
  admitted_.reserve(calls.size);
  try {
    for (std::size_t i = 0; i < calls.size; ++i) {
      if (auto request = server->admit_direct(calls.make(i), now)) admitted_.push_back(std::move(request));
    }
  } catch (...) {
    // Submit the calls that were already admitted. An admitted call keeps the server alive until the node
    // ends the call, so a call that never reached the node would leak the server.
    server->submit_direct(admitted_);
    throw;
  }
  server->submit_direct(admitted_);
}

bool DirectRoute::is_answering_here() const noexcept { return answering_route == this; }

void DirectRoute::answer(LazyBatch<port::Answer> answers) const {
  const auto client = client_.lock();
  if (client == nullptr) return;
  const DirectRoute* const outer = std::exchange(answering_route, this);
  client->on_direct_answers(link_, answers);  // The client's `ExceptionGuard` catches exceptions.
  answering_route = outer;
}

void DirectRoute::report_resume() const {
  if (const auto client = client_.lock()) client->on_direct_resume();
}

void DirectRoute::end_cancel() {
  const std::size_t before = cancels_in_flight_.fetch_sub(1);
  PEERQ_ASSERT(before > 0);
  if (before == 1) report_resume();
}

}  // namespace peerq::remote
