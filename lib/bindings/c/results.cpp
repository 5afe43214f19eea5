#include "bindings/c/results.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <string_view>
#include <type_traits>

#include "api/node_state.hpp"
#include "api/queue/settle.hpp"
#include "bindings/c/records.hpp"
#include "consumer/settlement.hpp"

namespace peerq::c {

namespace {

struct ResultsHandle : HandleOf<peerq_results, Tag::results> {
  /// What the accessors return for an item.
  struct Shown {
    std::unique_ptr<ErrorHandle> error;
    std::string id;
    /// Set once the caller has borrowed it.
    std::unique_ptr<MessageHandle> message;
  };

  ResultsHandle(SharedService of, Items&& outcome) : service(std::move(of)), items(std::move(outcome)) {
    shown.resize(items.list.size());
    for (std::size_t i = 0; i < shown.size(); ++i) {
      const Item& item = items.list[i];
      if (item.record) item.record->is_borrowed = true;
      if (item.sent && item.sent->id != MessageId()) shown[i].id = to_string(item.sent->id);
      if (item.error.code == errc::ok) continue;
      shown[i].error = std::make_unique<ErrorHandle>(item.error);
      shown[i].error->is_borrowed = true;
    }
  }

  /// Declared first, so that the service is still open when `items` releases its messages.
  const SharedService service;
  Items items;
  std::vector<Shown> shown;
};

/// Null unless `results` has an item of this index.
ResultsHandle* results_with(const peerq_results* results, std::size_t index) noexcept {
  auto* const found = find_handle<ResultsHandle>(results);
  return found != nullptr && index < found->shown.size() ? found : nullptr;
}

/// Null unless the message of this index has been borrowed.
peerq_message* borrowed_message(const peerq_results* results, std::size_t index) noexcept {
  const auto* const found = results_with(results, index);
  return found == nullptr || !found->shown[index].message ? nullptr : found->shown[index].message->opaque();
}

/// Like `all_succeeded`, it reports the first item whose outcome is unknown, or else the first that failed.
void check_items(const std::vector<Item>& items) {
  const auto has_failed = [](const Item& item) { return item.error.code != errc::ok; };
  const auto is_unknown = [](const Item& item) { return item.error.happened() == Happened::unknown; };
  auto reported = std::ranges::find_if(items, is_unknown);
  if (reported == items.end()) reported = std::ranges::find_if(items, has_failed);
  if (reported == items.end()) return;
  Error error = reported->error;
  if (items.size() == 1) throw BadResult(error);
  const auto succeeded = std::ssize(items) - std::ranges::count_if(items, has_failed);
  error.detail =
      fmt::format("{} of {} items succeeded; item {}: {}", succeeded, items.size(), reported - items.begin(),
                  error.detail.empty() ? text_of(error.code) : error.detail);
  if (succeeded > 0) throw PartialFailure(error);
  throw BadResult(error);
}

/// Returns the pointer that `read` makes of the message. Null if it is not a message, or without memory.
template <class Read>
auto read_message(const peerq_message* message, Read read) noexcept {
  auto* const found = find_handle<MessageHandle>(message);
  std::invoke_result_t<Read, MessageHandle&> value = nullptr;
  if (found != nullptr) guarded(nullptr, [&] { value = read(*found); });
  return value;
}

/// Makes no more of the message's record than this field needs.
const char* field_of(const peerq_message* message, const char* name, std::size_t* size) noexcept {
  const std::string_view wanted = name == nullptr ? "" : name;
  if (wanted == "receipt") return peerq_record_get(peerq_message_fields(message), name, size);
  if (wanted == "id") {
    const char* const id = peerq_message_id(message);
    store_optional(size, id == nullptr ? 0 : PEERQ_ID_SIZE - 1);
    return id;
  }
  const auto details = [](MessageHandle& found) {
    const auto fill = [&](RecordHandle& record) { describe(RecordWriter(record), found.lease.delivery()); };
    return found.details.get(fill).opaque();
  };
  return peerq_record_get(read_message(message, details), name, size);
}

}  // namespace

// If the message is settled by receipt or in a transaction, its next extension fails and the keeper stops.
Lease::Lease(Delivery delivery, std::shared_ptr<detail::LeaseKeeper> keeper)
    : delivery_(std::move(delivery)), keeper_(std::move(keeper)) {
  if (keeper_ == nullptr) return;
  held_ = std::make_shared<detail::Held>(delivery_);
  keeper_->arm(keeper_->watch(held_));
}

void Lease::stop_keeping() const {
  if (keeper_ != nullptr) keeper_->forget_unless_taken_over(held_, takeovers_);
}

Queue queue_of(const Delivery& delivery) {
  return detail::Access::queue(detail::Access::state(delivery)->queue);
}

// If the release fails, the messages return when their leases end.
Items::~Items() {
  if (list.empty()) return;
  guarded(nullptr, [this] {
    const auto is_left = [](const Item& item) { return item.lease.has_value(); };
    if (std::ranges::all_of(list, is_left) && list.front().lease->give_back_to_worker()) return;
    std::map<QueueId, std::vector<Delivery>> left;
    for (const Item& item : list) {
      if (!item.lease) continue;
      const Delivery& delivery = item.lease->delivery();
      left[detail::Access::state(delivery)->queue->id].push_back(delivery);
    }
    for (const auto& [id, deliveries] : left) {
      // No call stands for this release, so the library itself must wait for it when it closes.
      const Queue queue = detail::with_consumer_role(queue_of(deliveries.front()), false);
      detail::release_unseen(queue, deliveries, [](const Result<std::vector<Result<Returned>>>&) {});
    }
  });
}

Result<Items> received_items(Result<std::vector<Delivery>> received,
                             const std::shared_ptr<detail::LeaseKeeper>& keeper) {
  if (!received) return std::move(received).error();
  Items items;
  items.list.reserve(received->size());
  for (Delivery& delivery : *received) items.list.emplace_back().lease.emplace(std::move(delivery), keeper);
  return items;
}

Result<Items> received_items(Result<std::vector<Delivery>> received, const LeaseKeepers& keepers) {
  if (!received) return std::move(received).error();
  Items items;
  items.list.reserve(received->size());
  for (Delivery& delivery : *received) {
    const auto& keeper = keepers.at(detail::Access::state(delivery)->queue->id);
    items.list.emplace_back().lease.emplace(std::move(delivery), keeper);
  }
  return items;
}

void deliver(SharedService service, Result<Items> outcome, peerq_results** results) {
  if (results == nullptr) return check_items(outcome.value().list);
  auto handle = std::make_unique<ResultsHandle>(std::move(service), std::move(outcome).value());
  const std::vector<Item>& items = handle->items.list;
  *results = hand_over(std::move(handle));
  check_items(items);
}

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

const void* peerq_message_body(const peerq_message* message, size_t* size) {
  const auto* const found = find_handle<MessageHandle>(message);
  const std::string_view body = found == nullptr ? std::string_view() : found->lease.delivery().body();
  if (size != nullptr) *size = body.size();
  if (found == nullptr) return nullptr;
  return body.empty() ? "" : body.data();
}

const peerq_record* peerq_message_fields(const peerq_message* message) {
  return read_message(message, [](MessageHandle& found) {
    const auto fill = [&delivery = found.lease.delivery()](RecordHandle& record) {
      describe(RecordWriter(record), delivery);
      record.pairs.emplace(record.pairs.begin() + 1, "receipt", delivery.receipt());
      record.is_borrowed = true;
    };
    return found.fields.get(fill).opaque();
  });
}

const peerq_record* peerq_message_attributes(const peerq_message* message) {
  return read_message(message, [](MessageHandle& found) {
    const auto fill = [&attributes = found.lease.delivery().attributes()](RecordHandle& record) {
      record.pairs.assign(attributes.begin(), attributes.end());
      record.is_borrowed = true;
    };
    return found.attributes.get(fill).opaque();
  });
}

const char* peerq_message_packed_fields(const peerq_message* message) {
  return read_message(message, [](MessageHandle& found) {
    const auto fill = [&](std::string& text) {
      RecordHandle unused;
      describe(RecordWriter(unused, {}, &text), found.lease.delivery());
    };
    return found.packed_fields.get(fill).c_str();
  });
}

const char* peerq_message_packed_attributes(const peerq_message* message) {
  return read_message(message, [](MessageHandle& found) {
    const Delivery& delivery = found.lease.delivery();
    const auto& parts = detail::Access::state(delivery)->parts;
    if (!parts || parts->attributes.empty()) return "";
    const auto fill = [&](std::string& text) {
      // The map is costly, and differs only if the sender did not sort the keys or has repeated one.
      const auto& stored = parts->attributes;
      if (std::ranges::adjacent_find(stored, std::greater_equal(), &port::AttributeView::key) ==
          stored.end()) {
        for (const auto& [name, value] : stored) pack_field(text, {}, name, as_text(value));
      } else {
        for (const auto& [name, value] : delivery.attributes()) pack_field(text, {}, name, value);
      }
    };
    return found.packed_attributes.get(fill).c_str();
  });
}

const char* peerq_message_id(const peerq_message* message) {
  return read_message(message, [](MessageHandle& found) {
    return found.id.get([&](std::string& text) { text = to_string(found.lease.delivery().id()); }).c_str();
  });
}

int64_t peerq_message_receive_count(const peerq_message* message) {
  const auto* const found = find_handle<MessageHandle>(message);
  return found == nullptr ? -1 : std::int64_t{found->lease.delivery().receive_count()};
}

int64_t peerq_message_lease_left_ms(const peerq_message* message) {
  const auto* const found = find_handle<MessageHandle>(message);
  return found == nullptr ? -1 : found->lease.delivery().lease_left().count();
}

int peerq_message_cancelled(const peerq_message* message) {
  const auto* const found = find_handle<MessageHandle>(message);
  return found != nullptr && detail::was_cancelled(found->lease.delivery()) ? 1 : 0;
}

void peerq_message_free(peerq_message* message) { free_handle<MessageHandle>(message); }

size_t peerq_results_count(const peerq_results* results) {
  const auto* const found = find_handle<ResultsHandle>(results);
  return found == nullptr ? 0 : found->shown.size();
}

const peerq_error* peerq_results_error(const peerq_results* results, size_t index) {
  const auto* const found = results_with(results, index);
  return found == nullptr || !found->shown[index].error ? nullptr : found->shown[index].error->opaque();
}

const char* peerq_results_id(const peerq_results* results, size_t index) {
  const auto* const found = results_with(results, index);
  return found == nullptr || !found->items.list[index].sent ? nullptr : found->shown[index].id.c_str();
}

int peerq_results_deduplicated(const peerq_results* results, size_t index) {
  const auto* const found = results_with(results, index);
  if (found == nullptr) return 0;
  const Item& item = found->items.list[index];
  return item.sent.value_or(Sent()).deduplicated || item.published.deduplicated ? 1 : 0;
}

size_t peerq_results_queues(const peerq_results* results, size_t index) {
  const auto* const found = results_with(results, index);
  return found == nullptr ? 0 : found->items.list[index].published.queues;
}

const peerq_record* peerq_results_record(const peerq_results* results, size_t index) {
  const auto* const found = results_with(results, index);
  if (found == nullptr || found->items.list[index].record == nullptr) return nullptr;
  return found->items.list[index].record->opaque();
}

peerq_message* peerq_results_take_message(peerq_results* results, size_t index) {
  auto* const found = results_with(results, index);
  if (found == nullptr || found->is_inherited()) return nullptr;
  std::optional<Lease>& lease = found->items.list[index].lease;
  peerq_message* message = nullptr;
  guarded(nullptr, [&] {
    if (const auto& borrowed = found->shown[index].message) {
      // It is copied, because other threads may be using it.
      Lease copy(borrowed->lease.delivery(), nullptr);
      message = hand_over(std::make_unique<MessageHandle>(found->service, std::move(copy)));
    } else if (lease) {
      message = hand_over(std::make_unique<MessageHandle>(found->service, std::move(*lease)));
      lease.reset();
    }
  });
  return message;
}

void peerq_results_read(const peerq_results* results, size_t count, const peerq_error** errors,
                        const char** ids, int* deduplicated, size_t* queues) {
  for (std::size_t i = 0; i < count; ++i) {
    if (errors != nullptr) errors[i] = peerq_results_error(results, i);
    if (ids != nullptr) ids[i] = peerq_results_id(results, i);
    if (deduplicated != nullptr) deduplicated[i] = peerq_results_deduplicated(results, i);
    if (queues != nullptr) queues[i] = peerq_results_queues(results, i);
  }
}

int peerq_results_borrow_messages(peerq_results* results, size_t count, peerq_message** messages,
                                  const void** bodies, size_t* sizes, peerq_error** error) {
  return guarded(error, [&] {
    auto& of = use_handle<ResultsHandle>(results, "results");
    for (std::size_t i = 0; i < count; ++i) {
      if (i < of.shown.size() && of.items.list[i].lease) {
        std::optional<Lease>& lease = of.items.list[i].lease;
        of.shown[i].message = std::make_unique<MessageHandle>(of.service, std::move(*lease));
        of.shown[i].message->is_borrowed = true;
        lease.reset();
      }
      peerq_message* const message = borrowed_message(results, i);
      const void* const body = peerq_message_body(message, sizes != nullptr ? &sizes[i] : nullptr);
      if (messages != nullptr) messages[i] = message;
      if (bodies != nullptr) bodies[i] = body;
    }
  });
}

void peerq_results_message_field(const peerq_results* results, const char* name, size_t count,
                                 const char** values, size_t* sizes) {
  for (std::size_t i = 0; i < count; ++i) {
    const char* const value =
        field_of(borrowed_message(results, i), name, sizes != nullptr ? &sizes[i] : nullptr);
    if (values != nullptr) values[i] = value;
  }
}

void peerq_results_free(peerq_results* results) { free_handle<ResultsHandle>(results); }
