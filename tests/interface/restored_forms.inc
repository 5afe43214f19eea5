// Released forms that the generated pins lack: those of templates, of overloads in derived classes, and those
// that compiled with c47ddd2 and not with a7d0634.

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
ADDRESS(Numbers::consume<void (*)(const int&)>)
COMPILES(auto address = &Numbers::consume<void (*)(const int&)>)

// A derived class's own overload is chosen, although peerq has since got a similar one.
struct Own {};
#define IS_OWN(...) static_assert(std::is_same_v<decltype(__VA_ARGS__), Own>);
using Buffer = std::vector<std::byte>;
using Answer = std::function<void(peerq::Result<peerq::Sent>)>;
using Function = void (*)(peerq::Result<peerq::Sent>);

struct ByteQueue : peerq::Queue {
  using Queue::send, Queue::request, Queue::send_async;
  Own send(std::span<const std::byte> body) const;
  Own request(const Buffer& body) const;
  Own send_async(std::span<const std::byte> body, const peerq::SendOptions& options, Answer answer) const;
  Own send_async(std::string_view body, Answer answer) const;
};
IS_OWN(some<ByteQueue>().send(some<Buffer&>()))
IS_OWN(some<ByteQueue>().request(some<Buffer&>()))
IS_OWN(some<ByteQueue>().send_async(some<Buffer&>(), {}, some<Function>()))
IS_OWN(some<ByteQueue>().send_async("text", some<Function>()))

struct ByteDelivery : peerq::Delivery {
  using Delivery::reply;
  Own reply(std::span<const std::byte> body) const;
};
IS_OWN(some<ByteDelivery>().reply(some<Buffer&>()))

struct ByteTransaction : peerq::Transaction {
  using Transaction::send;
  Own send(peerq::Queue queue, std::span<const std::byte> body);
};
IS_OWN(some<ByteTransaction&>().send(some<peerq::Queue>(), some<Buffer&>()))

}  // namespace restored

// A program's own function is chosen, although peerq has since got one of that name.
namespace own_functions {
struct Own {};
Own is_retryable(const peerq::Error&);
static_assert(std::is_same_v<decltype(is_retryable(some<peerq::Error>())), Own>);
}  // namespace own_functions

namespace own_templates {
struct Own {};
template <class AnyError>
Own is_retryable(const AnyError&);
static_assert(std::is_same_v<decltype(is_retryable(some<peerq::Error>())), Own>);
static_assert(std::is_same_v<decltype(is_retryable(some<peerq::errc>())), Own>);
}  // namespace own_templates
