#pragma once
// Senders that continue through server failures and record their results, for comparison with the final
// contents of the queue.

#include <algorithm>
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "peerq/queue.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

/// What callers were told about each body that they sent. **Thread** any.
class SendLedger {
 public:
  void note(const std::string& body, const Result<Sent>& sent) {
    const std::lock_guard lock(mutex_);
    told_[body] = sent ? errc::ok : sent.error().code;
    ++counts_[told_[body]];
  }
  std::size_t count(errc told) {
    const std::lock_guard lock(mutex_);
    return counts_[told];
  }
  std::size_t count() {
    const std::lock_guard lock(mutex_);
    return told_.size();
  }

  /// Takes all messages out of the queue, also those that somebody holds and gives back. The first that
  /// should not be there, is there twice, or was acknowledged and is missing; empty when all is as it was
  /// told.
  std::string compare(const Queue& queue) {
    std::map<std::string, int> there;
    const bool is_drained = eventually([&] {
      for (const auto& one : queue.receive_and_delete({.max_messages = 1'000}).value())
        ++there[std::string(one.body())];
      const auto left = queue.statistics().value();
      return left.ready + left.in_flight == 0;
    });
    if (!is_drained) return "somebody keeps messages";
    const std::lock_guard lock(mutex_);
    for (const auto& [body, times] : there) {
      const auto told = told_.find(body);
      if (told == told_.end()) return body + " is there and was never sent";
      if (times != 1) return body + " is there " + std::to_string(times) + " times";
      if (happened(told->second) == Happened::no)
        return body + " is there, its sender was told " + std::string(name_of(told->second));
    }
    for (const auto& [body, told] : told_) {
      if (told == errc::ok && !there.contains(body)) return body + " was acknowledged and is lost";
    }
    return {};
  }

 private:
  std::mutex mutex_;
  std::map<std::string, errc> told_;
  std::map<errc, std::size_t> counts_;
};

/// Sends one message after the other: one is always in flight, until `stop` or the end of its client.
class SteadySender : public std::enable_shared_from_this<SteadySender> {
 public:
  /// The ledger outlives every call of the queue.
  SteadySender(Queue queue, std::string name, SendLedger& ledger)
      : queue_(std::move(queue)), name_(std::move(name)), ledger_(ledger) {}

  void send_next() {
    const std::string body = name_ + "-" + std::to_string(answers_);
    queue_.send_async(body, {.timeout = wait_limit},
                      [self = shared_from_this(), body](const Result<Sent>& sent) {
                        self->ledger_.note(body, sent);
                        ++self->answers_;
                        const bool is_over = !sent && sent.error() == errc::closed;
                        if (self->stops_ || is_over) {
                          self->is_idle_ = true;
                        } else {
                          self->send_next();
                        }
                      });
  }
  void stop() { stops_ = true; }
  bool is_idle() const { return is_idle_; }
  std::size_t answers() const { return answers_; }

 private:
  const Queue queue_;
  const std::string name_;
  SendLedger& ledger_;
  std::atomic<std::size_t> answers_{0};
  std::atomic<bool> stops_{false};
  std::atomic<bool> is_idle_{false};
};

using SteadySenders = std::vector<std::shared_ptr<SteadySender>>;

/// Whether every sender gets answers to sends that began after this call.
inline bool all_go_on(const SteadySenders& senders) {
  std::vector<std::size_t> before;
  before.reserve(senders.size());
  for (const auto& sender : senders) before.push_back(sender->answers());
  return eventually([&] {
    for (std::size_t i = 0; i < senders.size(); ++i) {
      if (senders[i]->answers() < before[i] + 2) return false;
    }
    return true;
  });
}

/// Whether every sender had its last answer.
inline bool all_stop(const SteadySenders& senders) {
  for (const auto& sender : senders) sender->stop();
  return eventually([&] {
    return std::all_of(senders.begin(), senders.end(), [](const auto& one) { return one->is_idle(); });
  });
}

}  // namespace peerq::test
