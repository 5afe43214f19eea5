#include "call/request_pool.hpp"

#include <utility>

#include "call/inline.hpp"
#include "os/sanitizer.hpp"

namespace peerq::node {
namespace {

/// Starts to load a send request into the processor's cache, because another thread was the last to use it.
void prefetch(const RequestPointer& send) noexcept {
  constexpr std::size_t cache_line = 64;
  const auto* const bytes = reinterpret_cast<const char*>(send.get());
  for (std::size_t at = 0; at < sizeof(SendRequest); at += cache_line) __builtin_prefetch(bytes + at);
}

/// Resets the request to its initial state. It constructs a new object in place, so no field can be
/// forgotten.
template <class R>
void reconstruct(R& request) noexcept {
  std::destroy_at(&request);
  std::construct_at(&request);
}

/// Resets the request, but keeps the allocated memory of the given lists, which are fields of the request.
template <class R, class Item, class... Lists>
void reconstruct(R& request, std::vector<Item>& list, Lists&... others) noexcept {
  std::vector<Item> kept;
  kept.swap(list);
  kept.clear();
  reconstruct(request, others...);
  if (kept.capacity() <= RequestPool::list_bytes_max / sizeof(Item)) list.swap(kept);
}

/// `gnu::flatten` inlines the request's destructor and the swaps of its lists, so that the compiler can
/// remove most of their code.
[[gnu::flatten, gnu::noinline]] void reinitialise(Request& request) noexcept {
  if (auto* send = request.as<SendRequest>()) {
    reconstruct(*send, send->items, send->payloads, send->reply.items);
  } else if (auto* settle = request.as<SettleRequest>()) {
    reconstruct(*settle, settle->items, settle->epochs, settle->seals, settle->reply.items);
  } else {
    reconstruct(request.get<ReceiveRequest>(), request.reply.grants);
  }
}

PEERQ_INLINE bool is_reusable(const RequestPointer& request) noexcept {
  if (request.use_count() != 1) return false;
  // `use_count` does not synchronise with other threads, but releasing a reference does. Copying and
  // releasing the pointer therefore ensures that the former owners' accesses happen before the reuse.
  RequestPointer(request).reset();
  // `AttemptsInFlight` keeps a weak pointer to each receive that has an attempt id, and relies on that
  // pointer to expire. Such a receive must therefore be destroyed and not reused.
  const auto* receive = request->as<ReceiveRequest>();
  return receive == nullptr || receive->attempt_id.empty();
}

}  // namespace

bool RequestPool::Stack::try_lock() noexcept {
  if (is_locked.exchange(true, std::memory_order_acquire)) return false;
  os::ApplicationSanitizer::synchronize();
  return true;
}

void RequestPool::Stack::unlock() noexcept {
  os::ApplicationSanitizer::synchronize();
  is_locked.store(false, std::memory_order_release);
}

PEERQ_INLINE void RequestPool::Stack::push(RequestPointer& request) noexcept {
  if (size == returned_max) return;
  PEERQ_ASSERT(request->mail.request == nullptr);
  request->mail.request.swap(top);
  top.swap(request);
  ++size;
}

PEERQ_INLINE RequestPointer RequestPool::Stack::pop() noexcept {
  PEERQ_ASSERT(size > 0);
  RequestPointer request = std::move(top);
  top.swap(request->mail.request);
  --size;
  return request;
}

RequestPool::Stack::~Stack() {
  while (top != nullptr) pop();  // otherwise the linked requests would destroy each other recursively
}

RequestPool::Stock& RequestPool::stock_of(Kind kind) noexcept {
  const auto index = static_cast<std::size_t>(kind);
  PEERQ_ASSERT(index < stocks_.size());
  return stocks_[index];
}

[[gnu::flatten]] RequestPointer RequestPool::take_used(Stock& stock) noexcept {
  Stack& spare = stock.spare;
  if (!spare.try_lock()) return nullptr;
  if (spare.size == 0 && stock.returned.try_lock()) {
    spare.top.swap(stock.returned.top);
    std::swap(spare.size, stock.returned.size);
    stock.returned.unlock();
  }
  RequestPointer request = spare.size > 0 ? spare.pop() : nullptr;
  const bool needs_reset = request != nullptr && request->pool != nullptr;
  if (spare.size > 0 && request->kind == Kind::send) prefetch(spare.top);
  spare.unlock();
  if (needs_reset) reinitialise(*request);
  return request;
}

/// A send is not reset here, but by the next caller that takes it. That caller's thread has probably
/// allocated the send's old payload, and so can free it cheaply. Receives and settlements are reset at once,
/// because a received message that stayed in the pool could keep a read snapshot of the tables open.
void RequestPool::put(RequestPointer& request) noexcept {
  PEERQ_ASSERT(request->pool == this);
  if (!is_reusable(request)) return;
  const auto* send = request->as<SendRequest>();
  if (send != nullptr && send->payload_bytes > payload_bytes_max) return;
  if (send == nullptr) reinitialise(*request);
  Stack& returned = stock_of(request->kind).returned;
  if (!returned.try_lock()) return;
  returned.push(request);
  returned.unlock();
}

[[gnu::flatten]] void RequestPool::give_back(RequestPointer& request) noexcept {
  if (!is_reusable(request)) return;
  reinitialise(*request);
  Stack& spare = stock_of(request->kind).spare;
  if (!spare.try_lock()) return;
  spare.push(request);
  spare.unlock();
}

void RequestPool::recycle(std::vector<RequestPointer>& requests) {
  for (RequestPointer& request : requests) {
    if (request->kind == Kind::settle) give_back(request);
  }
  std::erase_if(requests, [](const RequestPointer& request) {
    return request == nullptr || request->kind != Kind::send || !is_reusable(request) ||
           request->get<SendRequest>().items.size() != 1;
  });
  for (const RequestPointer& request : requests) reinitialise(*request);
  if (Stack& returned = stock_of(Kind::send).returned; returned.try_lock()) {
    for (RequestPointer& request : requests) returned.push(request);
    returned.unlock();
  }
  requests.clear();
}

}  // namespace peerq::node
