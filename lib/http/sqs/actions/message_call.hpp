#pragma once
// The actions that send, receive and settle messages. They hold no thread while the node works.

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "http/context.hpp"
#include "http/sqs/actions/errors.hpp"
#include "http/sqs/actions/queue_cache.hpp"
#include "peerq/delivery.hpp"

namespace peerq::http::sqs {

/// When messages were first received through this server. The node does not store that time.
///
/// A table of fixed size, in which a new message replaces any other with the same hash. **Thread** any.
class FirstReceives {
 public:
  using TimePoint = std::chrono::system_clock::time_point;

  /// Records a first delivery. Returns the time of the message's first delivery if it is known, and otherwise
  /// the time at which it was sent.
  TimePoint note(const Delivery& delivery) {
    const MessageId id = delivery.id();
    const std::lock_guard lock(mutex_);
    Entry& entry = entries_[std::hash<MessageId>()(id) % entries_.size()];
    if (entry.id == id) return entry.time;
    if (delivery.receive_count() > 1 || !delivery.failure().history.empty()) return delivery.sent_at();
    entry = {id, std::max(std::chrono::system_clock::now(), delivery.sent_at())};
    return entry.time;
  }

 private:
  struct Entry {
    MessageId id = {};
    TimePoint time = {};
  };

  std::mutex mutex_;
  std::vector<Entry> entries_ = std::vector<Entry>(32'768);
};

/// What the calls of one server share. It may be destroyed as soon as the last call has finished.
struct ActionState {
  explicit ActionState(const Context& shared) : context(shared), queues(shared) {}

  const Context& context;
  QueueCache queues;
  FirstReceives first_receives;
};

struct MessageCall;
using MessageCallPointer = std::shared_ptr<MessageCall>;

/// A call in progress. One thread at a time works on it.
struct MessageCall {
  ActionState& state;
  /// Runs once `queue` is set, and again after `retry_with_new_handle`. It either finishes the call or
  /// throws.
  void (*action)(const MessageCallPointer&);
  Call request;
  Finish finish;
  std::string queue_name;
  /// Whether the request has `Entries`. Otherwise the request itself is the only entry.
  bool is_batch = false;
  std::shared_ptr<const CachedQueue> queue = {};
  bool retried = false;

  std::span<const nlohmann::json> entries() const;
};

/// Returns a completion handler that passes its result to `answer` on the call's I/O thread. The node
/// completes calls on the thread that writes its log, where building a response would delay the next commit.
template <class Answer>
auto on_io_thread(const MessageCall& call, Answer answer) {
  return [post = call.request.post, answer = std::move(answer)](auto result) mutable {
    post([answer = std::move(answer), result = std::move(result)]() mutable { answer(std::move(result)); });
  };
}

/// Finds the queue and runs the call's action.
void start_message_call(const MessageCallPointer& call);
/// Starts the call again on a worker, because the queue may have been recreated since its handle was cached.
/// Returns false if it was already repeated.
bool retry_with_new_handle(const MessageCallPointer& call);
/// Ends a call that the node has refused as a whole, or repeats it if the queue was deleted.
void fail_message_call(const MessageCallPointer& call, const Error& error);
/// Ends a call with the result of each of its entries.
void finish_entries(MessageCall& call, std::vector<Outcome> results);

// Each of these but `receive_messages` serves an action and its batch form.
void send_messages(const MessageCallPointer& call);
void receive_messages(const MessageCallPointer& call);
void delete_messages(const MessageCallPointer& call);
void change_visibility(const MessageCallPointer& call);

}  // namespace peerq::http::sqs
