#pragma once
// Received messages, and the results of batches.

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "bindings/c/services.hpp"

namespace peerq::c {

/// A delivery. With a keeper, its lease is extended until `stop_keeping` or its destruction.
class Lease {
 public:
  /// `keeper` may be null.
  Lease(Delivery delivery, std::shared_ptr<detail::LeaseKeeper> keeper);
  /// Of the job of a loop. If the worker takes the job back, `stop_keeping` no longer has an effect.
  Lease(detail::HeldPtr job, SharedWorker worker)
      : delivery_(job->delivery),
        keeper_(worker->leases()),
        held_(std::move(job)),
        takeovers_(held_->takeovers),
        worker_(std::move(worker)) {}
  Lease(Lease&&) noexcept = default;
  Lease& operator=(Lease&&) = delete;
  ~Lease() { stop_keeping(); }

  const Delivery& delivery() const noexcept { return delivery_; }
  void stop_keeping() const;
  /// The message has reached the program.
  void claim() const noexcept {
    if (held_ != nullptr) held_->is_unclaimed.store(false, std::memory_order_relaxed);
  }
  /// Returns whether its worker will release it and the rest of its batch, so that a flush waits for that.
  bool give_back_to_worker() const { return worker_ != nullptr && worker_->give_back(held_); }

 private:
  Delivery delivery_;
  std::shared_ptr<detail::LeaseKeeper> keeper_;
  detail::HeldPtr held_;
  std::uint32_t takeovers_ = 0;
  /// Null unless it is the job of a loop.
  SharedWorker worker_;
};

/// The queue that a message was received from.
Queue queue_of(const Delivery& delivery);

/// A value that is made at its first use, and then stays in place. It has no lock, which a fork could copy
/// while it is held. **Thread** any.
template <class T>
class MadeOnUse {
 public:
  MadeOnUse() = default;
  MadeOnUse(const MadeOnUse&) = delete;
  MadeOnUse& operator=(const MadeOnUse&) = delete;
  ~MadeOnUse() { delete value_.load(); }

  /// `fill` takes an empty `T`. If threads run it at the same time, all get the value of the first.
  template <class Fill>
  T& get(Fill fill) {
    T* known = value_.load();
    if (known != nullptr) return *known;
    auto made = std::make_unique<T>();
    fill(*made);
    return value_.compare_exchange_strong(known, made.get()) ? *made.release() : *known;
  }

 private:
  std::atomic<T*> value_ = nullptr;
};

struct MessageHandle : HandleOf<peerq_message, Tag::message> {
  MessageHandle(SharedService of, Lease&& received) : service(std::move(of)), lease(std::move(received)) {
    lease.claim();
  }

  const SharedService service;
  const Lease lease;
  MadeOnUse<std::string> id;
  MadeOnUse<RecordHandle> fields;
  /// The fields without the receipt, which is costly to make and tells the library that the program has it.
  MadeOnUse<RecordHandle> details;
  MadeOnUse<RecordHandle> attributes;
  MadeOnUse<std::string> packed_fields;
  MadeOnUse<std::string> packed_attributes;
};

/// The outcome of one item of a batch.
struct Item {
  Error error = {};
  /// Of a send.
  std::optional<Sent> sent = {};
  /// Of a publish.
  Published published = {};
  /// Of a receive, until the caller takes it.
  std::optional<Lease> lease = {};
  /// Of a call that returns a record.
  std::unique_ptr<RecordHandle> record = {};
};

/// The outcome of a batch. Destroying it releases the received messages that nobody took.
class Items {
 public:
  Items() = default;
  Items(Items&&) noexcept = default;
  Items& operator=(Items&&) = delete;
  ~Items();

  std::vector<Item> list;
};

inline Item item_of(const Sent& sent) { return {.sent = sent}; }
inline Item item_of(const Published& published) { return {.published = published}; }

/// Of a settled message, only the error is kept.
template <class T>
Item item_of(const Result<T>& result) {
  if (!result) return {.error = result.error()};
  if constexpr (std::is_same_v<T, Sent> || std::is_same_v<T, Published>) return item_of(*result);
  return {};
}

template <class T>
Result<Items> items_of(const Result<std::vector<T>>& batch) {
  if (!batch) return batch.error();
  Items items;
  items.list.reserve(batch->size());
  for (const T& result : *batch) items.list.push_back(item_of(result));
  return items;
}

/// `keeper` may be null.
Result<Items> received_items(Result<std::vector<Delivery>> received,
                             const std::shared_ptr<detail::LeaseKeeper>& keeper);

/// For each queue of a receive, its keeper or null.
using LeaseKeepers = std::map<QueueId, std::shared_ptr<detail::LeaseKeeper>>;
Result<Items> received_items(Result<std::vector<Delivery>> received, const LeaseKeepers& keepers);

/// Ends a batch call: sets `*results` unless that is null, and throws if the batch or any item failed.
void deliver(SharedService service, Result<Items> outcome, peerq_results** results);

/// Clears an output parameter that may be null.
inline void clear_optional(peerq_results** results) noexcept {
  if (results != nullptr) *results = nullptr;
}

}  // namespace peerq::c
