#pragma once
// A first-in, first-out queue of requests and tasks, with many producers and one consumer.

#include <atomic>
#include <memory>
#include <utility>

#include "call/request.hpp"

namespace peerq::node {

/// The mailbox is lock-free and sequentially consistent. **Thread** any thread may call `push`, but only one
/// at a time may call `drain`.
class Mailbox {
 public:
  /// Destroys the items that an exception has left unhandled.
  struct Drop {
    void operator()(Mail* oldest) const noexcept {
      while (oldest != nullptr) {
        Mail* const mail = std::exchange(oldest, oldest->next);
        if (const RequestPointer request = std::move(mail->request); request == nullptr) delete mail;
      }
    }
  };
  /// A list of items, oldest first.
  using Taken = std::unique_ptr<Mail, Drop>;

  Mailbox() = default;
  Mailbox(const Mailbox&) = delete;
  Mailbox& operator=(const Mailbox&) = delete;
  ~Mailbox() { clear(); }

  /// A request can be in only one mailbox at a time.
  void push(RequestPointer request) noexcept {
    Mail& mail = request->mail;
    mail.request = std::move(request);
    link(mail);
  }
  void push(Task task) { link(*new Mail{nullptr, nullptr, std::move(task)}); }

  void clear() noexcept { take().reset(); }
  bool empty() const noexcept { return head_.load(std::memory_order_relaxed) == nullptr; }

  /// Removes all items that are in the mailbox now, and passes each to `on_request` or `on_task`, oldest
  /// first.
  template <class OnRequest, class OnTask>
  void drain(OnRequest on_request, OnTask on_task) {
    handle(take(), on_request, on_task);
  }

  /// Removes and returns all items. Calling `take` and then `handle` is equivalent to `drain`.
  [[nodiscard]] Taken take() noexcept {
    Mail* oldest = nullptr;
    for (Mail* newest = head_.exchange(nullptr); newest != nullptr;) {
      Mail* const older = std::exchange(newest->next, oldest);
      oldest = std::exchange(newest, older);
    }
    return Taken(oldest);
  }
  template <class OnRequest, class OnTask>
  static void handle(Taken taken, OnRequest on_request, OnTask on_task) {
    while (Mail* const mail = taken.release()) {
      taken.reset(mail->next);
      if (RequestPointer request = std::move(mail->request)) {
        on_request(std::move(request));
      } else {
        on_task(std::unique_ptr<Mail>(mail)->task);
      }
    }
  }

 private:
  void link(Mail& mail) noexcept {
    mail.next = head_.load(std::memory_order_relaxed);
    while (!head_.compare_exchange_weak(mail.next, &mail)) {
    }
  }

  std::atomic<Mail*> head_{nullptr};
};

}  // namespace peerq::node
