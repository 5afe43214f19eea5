#include "peerq/sqs_rules.hpp"

#include <fmt/format.h>

#include "api/node_state.hpp"
#include "call/request_base.hpp"
#include "peerq/engine/commands/spread_ids.hpp"

namespace peerq {

namespace {

/// Each part counts on its own, and a group only ever moves to a part with a higher index. The index
/// therefore outweighs the count, which stays below 2^58 (see `to_uuid`).
std::string sequence_number_in_part(std::size_t part, Sequence sequence) {
  constexpr unsigned count_bits = 58;
  return fmt::format("{}", (static_cast<__uint128_t>(part) << count_bits) + sequence.value);
}

}  // namespace

std::string detail::sqs_sequence_number(const Sent& sent) {
  return sequence_number_in_part(engine::part_of(sent.id.incarnation), sent.id.sequence);
}

std::string detail::sqs_sequence_number(const Delivery& delivery) {
  const DeliveryState& state = *Access::state(delivery);
  return sequence_number_in_part(node::part_in_epoch(state.epoch), state.lease.sequence);
}

detail::SqsPublisher detail::sqs_publisher(const Topic& topic) {
  const Queue& target = Access::target(topic);
  return {with_sqs_rules(target), Access::handle(target)->fifo};
}

void detail::apply_sqs_defaults(QueueOptions& options) {
  if (options.max_message_size == QueueOptions().max_message_size)
    options.max_message_size = sqs_max_message_size;
  if (!options.retention) options.retention = std::chrono::days(4);
  options.dead_letter_expired = false;
}

bool detail::is_sqs_attribute_tag(std::string_view key) {
  constexpr std::string_view prefix = "peerq.sqs";
  if (!key.starts_with(prefix)) return false;
  if (key == prefix) return true;
  for (const char* text : {"Policy", "RedriveAllowPolicy", "KmsMasterKeyId", "deadLetterTargetArn"}) {
    for (std::size_t part = 0; part < limits::tags_max; ++part) {
      if (key == fmt::format("{}.{}.{}", prefix, text, part)) return true;
    }
  }
  return false;
}

Queue with_sqs_rules(const Queue& queue) {
  const auto copy_of = [](const detail::QueueHandle& other) {
    auto handle = std::make_shared<detail::QueueHandle>(other);
    handle->sqs_rules = true;
    return handle;
  };
  auto handle = copy_of(*detail::Access::handle(queue));
  if (handle->plain_handle != nullptr) handle->plain_handle = copy_of(*handle->plain_handle);
  return detail::Access::queue(std::move(handle));
}

}  // namespace peerq
