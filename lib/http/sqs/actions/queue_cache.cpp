#include "http/sqs/actions/queue_cache.hpp"

#include "http/sqs/actions/limits.hpp"
#include "http/sqs/actions/queue_attributes.hpp"
#include "peerq/sqs_rules.hpp"

namespace peerq::http::sqs {

namespace {

constexpr std::size_t cached_queues_max = 10'000;
/// A queue in constant use is refreshed in the background before it expires, so its calls never wait.
constexpr std::chrono::seconds cache_refresh_age{1};
constexpr std::chrono::seconds cache_expiry_age{2};

/// For a name that no queue has. Returns `no_queue` if no topic has it either.
QueueCache::Found open_topic_instead(UserHandle service, const std::string& name, const Error& no_queue) {
  const auto topic = service.open_topic(name);
  if (topic.error() == errc::queue_not_found) return no_queue;
  if (!topic) return topic.error();
  auto publisher = detail::sqs_publisher(*topic);
  return std::make_shared<const CachedQueue>(CachedQueue{.service = std::move(service),
                                                         .handle = std::move(publisher.handle),
                                                         .is_topic = true,
                                                         .fifo = publisher.fifo,
                                                         .max_message_size = message_size_bytes.max});
}

}  // namespace

void QueueCache::find(const UserIdentity& user, const std::string& name,
                      UniqueFunction<void(const Found&)> use) {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<Slot> slot = slot_for({name, user.id});
  const auto age = std::chrono::steady_clock::now() - slot->loaded_at;
  std::shared_ptr<const CachedQueue> queue = age < cache_expiry_age ? slot->queue : nullptr;
  const bool starts_lookup = !slot->loading && (queue == nullptr || age >= cache_refresh_age);
  if (starts_lookup) slot->loading = true;
  if (queue == nullptr) slot->waiting.push_back(std::exchange(use, {}));
  lock.unlock();
  if (starts_lookup) context_.workers.post([this, slot, user, name] { load(*slot, user, name); });
  if (queue != nullptr) use(std::move(queue));
}

void QueueCache::invalidate(const std::string& name) {
  const std::lock_guard lock(mutex_);
  slots_.erase(slots_.lower_bound({name, 0}), slots_.upper_bound({name, UINT64_MAX}));
}

std::shared_ptr<QueueCache::Slot> QueueCache::slot_for(Key key) {
  const auto [position, is_new] = slots_.try_emplace(std::move(key));
  if (is_new) position->second = std::make_shared<Slot>();
  if (slots_.size() > cached_queues_max) {
    // Any other slot will do: it would have expired within two seconds.
    const auto next = std::next(position);
    slots_.erase(next == slots_.end() ? slots_.begin() : next);
  }
  return position->second;
}

QueueCache::Found QueueCache::open(const UserIdentity& user, const std::string& name) const {
  UserHandle service = context_.node.as(user);
  auto handle = service.open_queue(name);
  if (handle.error() == errc::queue_not_found)
    return open_topic_instead(std::move(service), name, handle.error());
  if (!handle) return std::move(handle).error();
  const auto options = handle->options();
  if (!options) return options.error();
  return std::make_shared<const CachedQueue>(
      CachedQueue{.service = std::move(service),
                  .handle = with_sqs_rules(*handle),
                  .fifo = options->type == QueueType::fifo,
                  .content_based_deduplication = options->content_based_deduplication,
                  .zero_visibility = has_zero_visibility(*options),
                  .receive_wait = std::chrono::seconds(settings_of(*options).wait),
                  .max_lease_time = options->max_lease_time,
                  .max_message_size = maximum_message_size(*options)});
}

void QueueCache::load(Slot& slot, const UserIdentity& user, const std::string& name) {
  const Found found = open(user, name);
  std::unique_lock lock(mutex_);
  slot.queue = found.value_or(nullptr);
  slot.loaded_at = std::chrono::steady_clock::now();
  slot.loading = false;
  auto waiting = std::exchange(slot.waiting, {});
  lock.unlock();
  for (auto& use : waiting) use(found);
}

}  // namespace peerq::http::sqs
