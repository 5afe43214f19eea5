#include "adapters/wire/queue_options.hpp"

#include <bit>
#include <string>
#include <utility>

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

/// The schema has a field for each half of a rate. The lower half is the first.
template <class In, class Out>
void map_rates(auto io, auto& options) {
  using Halves = std::array<std::uint32_t, 2>;
  auto rate = std::bit_cast<Halves>(options.rate.per_second_thousandths);
  auto group_rate = std::bit_cast<Halves>(options.group_rate.per_second_thousandths);
  io.field(&In::getRatePerSecondThousandths, &Out::setRatePerSecondThousandths, rate[0]);
  io.field(&In::getRateHigh, &Out::setRateHigh, rate[1]);
  io.field(&In::getRateBurst, &Out::setRateBurst, options.rate.burst);
  io.field(&In::getGroupRatePerSecondThousandths, &Out::setGroupRatePerSecondThousandths, group_rate[0]);
  io.field(&In::getGroupRateHigh, &Out::setGroupRateHigh, group_rate[1]);
  io.field(&In::getGroupRateBurst, &Out::setGroupRateBurst, options.group_rate.burst);
  if constexpr (io.reads) {
    options.rate.per_second_thousandths = std::bit_cast<std::uint64_t>(rate);
    options.group_rate.per_second_thousandths = std::bit_cast<std::uint64_t>(group_rate);
  }
}

template <class In, class Out>
void map_option_lists(auto io, auto& options) {
  std::vector<std::uint16_t> weights;
  if (options.weights != limits::weights_default)
    weights.assign(options.weights.begin(), options.weights.end());
  std::vector<std::pair<std::string_view, std::string_view>> tags(options.tags.begin(), options.tags.end());
  io.list(&In::getWeights, &Out::initWeights, weights, options.weights.size());
  io.list(&In::getWindows, &Out::initWindows, options.windows);
  io.list(&In::getTags, &Out::initTags, tags);
  if constexpr (io.reads) {
    read_column(weights, options.weights, [](auto& weight, auto value) { weight = value; });
    for (const auto& tag : tags) require(options.tags.emplace(tag).second, "a repeated tag");
  }
}

}  // namespace

template <ReaderOf<schema::QueueOptions::Tag> In, class Out>
void map_fields(auto io, auto& tag) {
  io.blob(&In::getKey, &Out::initKey, tag.first);
  io.blob(&In::getValue, &Out::initValue, tag.second);
}

template <ReaderOf<schema::QueueOptions::Window> In, class Out>
void map_fields(auto io, auto& window) {
  io.blob(&In::getZone, &Out::initZone, window.zone);
  io.field(&In::getFromMinutes, &Out::setFromMinutes, window.from);
  io.field(&In::getToMinutes, &Out::setToMinutes, window.to);
  io.field(&In::getDays, &Out::setDays, window.days);
}

template <ReaderOf<schema::QueueOptions> In, class Out>
void map_fields(auto io, auto& options) {
  io.field(&In::getType, &Out::setType, options.type);
  io.field(&In::getDurability, &Out::setDurability, options.durability);
  io.field(&In::getOverflow, &Out::setOverflow, options.overflow);
  io.field(&In::getPoison, &Out::setPoison, options.poison.value);
  io.field(&In::getPriorityMode, &Out::setPriorityMode, options.priority_mode);
  io.field(&In::getDeduplicationScope, &Out::setDeduplicationScope, options.deduplication_scope);
  io.field(&In::getPartitions, &Out::setPartitions, options.partitions);
  io.field(&In::getSyncIntervalMs, &Out::setSyncIntervalMs, options.sync_interval);
  io.field(&In::getHome, &Out::setHome, options.home);
  io.field(&In::getPlacement, &Out::setPlacement, options.placement);
  io.field(&In::getMaxMessageSize, &Out::setMaxMessageSize, options.max_message_size);
  io.field(&In::getVisibilityTimeoutMs, &Out::setVisibilityTimeoutMs, options.visibility_timeout);
  io.field(&In::getMaxLeaseTimeMs, &Out::setMaxLeaseTimeMs, options.max_lease_time);
  io.field(&In::getDelayMs, &Out::setDelayMs, options.delay);
  io.field(&In::getDeadLetterExpired, &Out::setDeadLetterExpired, options.dead_letter_expired);
  if (io.flag(&In::getHasMaxMessages, &Out::setHasMaxMessages, options.max_messages))
    io.field(&In::getMaxMessages, &Out::setMaxMessages, *options.max_messages);
  if (io.flag(&In::getHasMaxBytes, &Out::setHasMaxBytes, options.max_bytes))
    io.field(&In::getMaxBytes, &Out::setMaxBytes, *options.max_bytes);
  if (io.flag(&In::getHasTimeToLive, &Out::setHasTimeToLive, options.time_to_live))
    io.field(&In::getTimeToLiveMs, &Out::setTimeToLiveMs, *options.time_to_live);
  if (io.flag(&In::getHasRetention, &Out::setHasRetention, options.retention))
    io.field(&In::getRetentionMs, &Out::setRetentionMs, *options.retention);
  io.field(&In::getMaxReceives, &Out::setMaxReceives, options.max_receives);
  io.field(&In::getRetryBaseMs, &Out::setRetryBaseMs, options.retry.base);
  io.field(&In::getRetryCapMs, &Out::setRetryCapMs, options.retry.cap);
  io.field(&In::getRetryFactorThousandths, &Out::setRetryFactorThousandths, options.retry.factor_thousandths);
  io.field(&In::getRetryJitterThousandths, &Out::setRetryJitterThousandths, options.retry.jitter_thousandths);
  io.field(&In::getMaxInFlight, &Out::setMaxInFlight, options.max_in_flight);
  io.field(&In::getMaxInFlightPerGroup, &Out::setMaxInFlightPerGroup, options.max_in_flight_per_group);
  io.field(&In::getPriorityAgingMs, &Out::setPriorityAgingMs, options.priority_aging);
  io.field(&In::getDeduplicationWindowMs, &Out::setDeduplicationWindowMs, options.deduplication_window);
  io.field(&In::getContentBasedDeduplication, &Out::setContentBasedDeduplication,
           options.content_based_deduplication);
  io.blob(&In::getDeadLetterQueue, &Out::initDeadLetterQueue, options.dead_letter_queue);
  map_rates<In, Out>(io, options);
  map_option_lists<In, Out>(io, options);
}

void write_options(capnp::AnyPointer::Builder pointer, const QueueOptions& options) {
  write_fields(init_with_numbered(pointer, options), options);
}

void read_options(schema::QueueOptions::Reader from, const Reading& reading, QueueOptions& options) {
  read_fields(from, reading, options);
  options.poison.is_named = true;
  const auto pointers = capnp::toAny(from).getPointerSection();
  if (pointers.size() <= numbered_options_pointer) return;
  const Bytes list = from_data(pointers[numbered_options_pointer].getAs<capnp::Data>());
  require(peerq::detail::decode_numbered_options(as_text(list), options), "invalid queue options");
}

}  // namespace peerq::wire
