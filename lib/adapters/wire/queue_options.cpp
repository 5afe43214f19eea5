#include "adapters/wire/queue_options.hpp"

#include <string>

#include "adapters/wire/segment.hpp"
#include "peerq/base/queue_option_table.hpp"

namespace peerq::wire {

namespace {

/// The numbered options are a further pointer behind those of the schema. A field in the schema would change
/// the bytes of all other queues.
constexpr std::uint16_t numbered_options_pointer = 4;

schema::QueueOptions::Builder init_with_numbered(capnp::AnyPointer::Builder pointer,
                                                 const QueueOptions& options) {
  const std::string list = peerq::detail::encode_numbered_options(options);
  if (list.empty()) return pointer.initAs<schema::QueueOptions>();
  constexpr std::uint16_t data_words = schema_words<schema::QueueOptions> - numbered_options_pointer;
  auto extended = pointer.initAsAnyStruct(data_words, numbered_options_pointer + 1);
  extended.getPointerSection()[numbered_options_pointer].setAs<capnp::Data>(to_data(as_bytes(list)));
  return extended.as<schema::QueueOptions>();
}

bool read_numbered(schema::QueueOptions::Reader from, QueueOptions& options) {
  const auto pointers = capnp::toAny(from).getPointerSection();
  if (pointers.size() <= numbered_options_pointer) return true;
  const Bytes list = from_data(pointers[numbered_options_pointer].getAs<capnp::Data>());
  return peerq::detail::decode_numbered_options(as_text(list), options);
}

bool has_weights(const QueueOptions& options) noexcept { return options.weights != limits::weights_default; }

void write_optionals(schema::QueueOptions::Builder to, const QueueOptions& options) {
  to.setHasMaxMessages(options.max_messages.has_value());
  to.setMaxMessages(options.max_messages.value_or(0));
  to.setHasMaxBytes(options.max_bytes.has_value());
  to.setMaxBytes(options.max_bytes.value_or(0));
  to.setHasTimeToLive(options.time_to_live.has_value());
  to.setTimeToLiveMs(options.time_to_live.value_or(Milliseconds(0)).count());
  to.setHasRetention(options.retention.has_value());
  to.setRetentionMs(options.retention.value_or(Milliseconds(0)).count());
}

void read_optionals(schema::QueueOptions::Reader from, QueueOptions& options) {
  if (from.getHasMaxMessages()) options.max_messages = from.getMaxMessages();
  if (from.getHasMaxBytes()) options.max_bytes = from.getMaxBytes();
  if (from.getHasTimeToLive()) options.time_to_live = Milliseconds(from.getTimeToLiveMs());
  if (from.getHasRetention()) options.retention = Milliseconds(from.getRetentionMs());
}

void write_limits(schema::QueueOptions::Builder to, const QueueOptions& options) {
  to.setMaxReceives(options.max_receives);
  to.setRetryBaseMs(options.retry.base.count());
  to.setRetryCapMs(options.retry.cap.count());
  to.setRetryFactorThousandths(options.retry.factor_thousandths);
  to.setRetryJitterThousandths(options.retry.jitter_thousandths);
  to.setMaxInFlight(options.max_in_flight);
  to.setMaxInFlightPerGroup(options.max_in_flight_per_group);
  to.setPriorityAgingMs(options.priority_aging.count());
  to.setRatePerSecondThousandths(static_cast<std::uint32_t>(options.rate.per_second_thousandths));
  to.setRateHigh(static_cast<std::uint32_t>(options.rate.per_second_thousandths >> 32));
  to.setRateBurst(options.rate.burst);
  to.setGroupRatePerSecondThousandths(static_cast<std::uint32_t>(options.group_rate.per_second_thousandths));
  to.setGroupRateHigh(static_cast<std::uint32_t>(options.group_rate.per_second_thousandths >> 32));
  to.setGroupRateBurst(options.group_rate.burst);
  to.setDeduplicationWindowMs(options.deduplication_window.count());
  to.setContentBasedDeduplication(options.content_based_deduplication);
}

std::uint64_t both_halves(std::uint32_t low, std::uint32_t high) { return std::uint64_t{high} << 32 | low; }

void read_limits(schema::QueueOptions::Reader from, QueueOptions& options) {
  options.max_receives = from.getMaxReceives();
  options.retry.base = Milliseconds(from.getRetryBaseMs());
  options.retry.cap = Milliseconds(from.getRetryCapMs());
  options.retry.factor_thousandths = from.getRetryFactorThousandths();
  options.retry.jitter_thousandths = from.getRetryJitterThousandths();
  options.max_in_flight = from.getMaxInFlight();
  options.max_in_flight_per_group = from.getMaxInFlightPerGroup();
  options.priority_aging = Milliseconds(from.getPriorityAgingMs());
  options.rate = {
      .per_second_thousandths = both_halves(from.getRatePerSecondThousandths(), from.getRateHigh()),
      .burst = from.getRateBurst()};
  options.group_rate = {
      .per_second_thousandths = both_halves(from.getGroupRatePerSecondThousandths(), from.getGroupRateHigh()),
      .burst = from.getGroupRateBurst()};
  options.deduplication_window = Milliseconds(from.getDeduplicationWindowMs());
  options.content_based_deduplication = from.getContentBasedDeduplication();
}

void write_windows(schema::QueueOptions::Builder to, const std::vector<DeliveryWindow>& windows) {
  if (windows.empty()) return;
  auto list = to.initWindows(list_size(windows));
  for (unsigned i = 0; i < list.size(); ++i) {
    auto window = list[i];
    const auto& zone = windows[i].zone;
    if (!zone.empty()) fill(window.initZone(list_size(zone)), zone);
    window.setFromMinutes(static_cast<std::int32_t>(windows[i].from.count()));
    window.setToMinutes(static_cast<std::int32_t>(windows[i].to.count()));
    window.setDays(windows[i].days);
  }
}

void read_windows(schema::QueueOptions::Reader from, std::vector<DeliveryWindow>& windows) {
  for (const auto window : from.getWindows()) {
    windows.push_back({std::string(from_text(window.getZone())),
                       std::chrono::minutes(window.getFromMinutes()),
                       std::chrono::minutes(window.getToMinutes()), window.getDays()});
  }
}

}  // namespace

void write_options_at(capnp::AnyPointer::Builder pointer, const QueueOptions& options) {
  auto to = init_with_numbered(pointer, options);
  to.setType(static_cast<std::uint8_t>(options.type));
  to.setDurability(static_cast<std::uint8_t>(options.durability));
  to.setOverflow(static_cast<std::uint8_t>(options.overflow));
  to.setPoison(static_cast<std::uint8_t>(options.poison.value));
  to.setPriorityMode(static_cast<std::uint8_t>(options.priority_mode));
  to.setDeduplicationScope(static_cast<std::uint8_t>(options.deduplication_scope));
  to.setPartitions(options.partitions);
  to.setSyncIntervalMs(options.sync_interval.count());
  to.setHome(options.home);
  to.setPlacement(static_cast<std::uint8_t>(options.placement));
  to.setMaxMessageSize(options.max_message_size);
  to.setVisibilityTimeoutMs(options.visibility_timeout.count());
  to.setMaxLeaseTimeMs(options.max_lease_time.count());
  to.setDelayMs(options.delay.count());
  to.setDeadLetterExpired(options.dead_letter_expired);
  write_optionals(to, options);
  write_limits(to, options);
  if (const auto& name = options.dead_letter_queue; !name.empty()) {
    fill(to.initDeadLetterQueue(list_size(name)), name);
  }
  if (has_weights(options)) set_each(to.initWeights(list_size(options.weights)), options.weights);
  write_windows(to, options.windows);
  if (options.tags.empty()) return;
  auto tags = to.initTags(list_size(options.tags));
  unsigned i = 0;
  for (const auto& [key, value] : options.tags) {
    auto tag = tags[i++];
    if (!key.empty()) fill(tag.initKey(list_size(key)), key);
    if (!value.empty()) fill(tag.initValue(list_size(value)), value);
  }
}

bool read_options(schema::QueueOptions::Reader from, QueueOptions& options) {
  options.type = static_cast<QueueType>(from.getType());
  options.durability = static_cast<Durability>(from.getDurability());
  options.overflow = static_cast<Overflow>(from.getOverflow());
  options.poison = static_cast<Poison>(from.getPoison());
  options.priority_mode = static_cast<PriorityMode>(from.getPriorityMode());
  options.deduplication_scope = static_cast<DeduplicationScope>(from.getDeduplicationScope());
  options.partitions = from.getPartitions();
  options.sync_interval = Milliseconds(from.getSyncIntervalMs());
  options.home = from.getHome();
  options.placement = static_cast<QueuePlacement>(from.getPlacement());
  options.max_message_size = from.getMaxMessageSize();
  options.visibility_timeout = Milliseconds(from.getVisibilityTimeoutMs());
  options.max_lease_time = Milliseconds(from.getMaxLeaseTimeMs());
  options.delay = Milliseconds(from.getDelayMs());
  options.dead_letter_expired = from.getDeadLetterExpired();
  options.dead_letter_queue = from_text(from.getDeadLetterQueue());
  read_optionals(from, options);
  read_limits(from, options);

  read_windows(from, options.windows);
  const auto weights = from.getWeights();
  if (weights.size() != 0 && weights.size() != options.weights.size()) return false;
  for (unsigned i = 0; i < weights.size(); ++i) options.weights[i] = weights[i];
  for (const auto& tag : from.getTags()) {
    if (!options.tags.emplace(from_text(tag.getKey()), from_text(tag.getValue())).second) return false;
  }
  return read_numbered(from, options);
}

void write_shard_options(schema::ShardOptions::Builder to, const ShardOptions& options) {
  to.setSpreadByDefault(options.spread_by_default);
  to.setReplicas(options.replicas);
  to.setReplicasPerPeer(options.replicas_per_peer);
}

ShardOptions read_shard_options(schema::ShardOptions::Reader from) {
  return {from.getSpreadByDefault(), from.getReplicas(), from.getReplicasPerPeer()};
}

}  // namespace peerq::wire
