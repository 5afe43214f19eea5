#include "benchmarks/scale/ledger.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <string>

#include "benchmarks/support/session.hpp"

namespace peerq::bench::scale {

Message Ledger::next(std::size_t stream) {
  Label label{.stream = static_cast<std::uint32_t>(stream)};
  {
    const std::lock_guard lock(mutex_);
    label.number = static_cast<std::uint32_t>(streams_.at(stream).size());
    streams_[stream].emplace_back();
  }
  Message message{.body = std::string(body_bytes_, 'b')};
  std::memcpy(message.body.data(), &label, sizeof label);
  if (is_fifo_) message.options.group_id = std::to_string(stream);
  return message;
}

/// The caller holds the lock.
Ledger::Label Ledger::label_of(std::string_view body) const {
  if (body.size() != body_bytes_)
    throw CannotMeasure(fmt::format("received a body of {} bytes instead of {}", body.size(), body_bytes_));
  Label label;
  std::memcpy(static_cast<void*>(&label), body.data(), sizeof label);
  if (label.stream >= streams_.size() || label.number >= streams_[label.stream].size())
    throw CannotMeasure("received a message that was never sent");
  return label;
}

void Ledger::acknowledge(const Message& message) {
  const std::lock_guard lock(mutex_);
  const Label label = label_of(message.body);
  streams_[label.stream][label.number].is_acknowledged = true;
}

void Ledger::receive(std::span<const Delivery> deliveries) {
  const std::lock_guard lock(mutex_);
  for (const Delivery& delivery : deliveries) {
    const Label label = label_of(delivery.body());
    std::vector<Entry>& stream = streams_[label.stream];
    if (stream[label.number].is_received)
      throw CannotMeasure(fmt::format("message {} of stream {} arrived twice", label.number, label.stream));
    if (is_fifo_ && label.number != 0 && !stream[label.number - 1].is_received)
      throw CannotMeasure(fmt::format("message {} of group {} is out of order", label.number, label.stream));
    stream[label.number].is_received = true;
  }
}

void Ledger::check_complete() const {
  const std::lock_guard lock(mutex_);
  std::ptrdiff_t lost = 0;
  for (const std::vector<Entry>& stream : streams_)
    lost += std::ranges::count_if(stream, [](Entry one) { return one.is_acknowledged && !one.is_received; });
  if (lost != 0) throw CannotMeasure(fmt::format("{} acknowledged messages were lost", lost));
}

}  // namespace peerq::bench::scale
