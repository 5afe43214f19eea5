// Forms that compiled with c47ddd2 and not with a7d0634, so that the generated pins lack them.

namespace restored {

struct DerivedQueue : peerq::Queue {
  using Queue::send, Queue::request, Queue::send_request, Queue::erase, Queue::nack, Queue::release,
      Queue::reject, Queue::extend, Queue::done, Queue::pause_group, Queue::resume_group, Queue::park_group,
      Queue::resume_parked_group, Queue::send_async, Queue::request_async, Queue::send_request_async,
      Queue::done_async, Queue::reject_async;
  void send(int number) const;
};
COMPILES(some<DerivedQueue>().send("text").value(); some<DerivedQueue>().send(1))

using Numbers = peerq::TypedQueue<int, IntCodec>;
ADDRESS(Numbers::send)
static_assert(std::is_same_v<decltype(&Numbers::send),
                             peerq::Result<peerq::Sent> (Numbers::*)(const int&, const peerq::SendOptions&) const>);

}  // namespace restored
