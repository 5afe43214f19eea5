#include "ledger.hpp"

#include <algorithm>
#include <charconv>

#include "clocks.hpp"

namespace peerq::progress {

namespace {

constexpr std::size_t number_digits = 8;

/// Whether a crash keeps what was acknowledged. Nothing is ever certain about the other queues' messages.
bool is_durable(QueueKind queue) noexcept {
  return queue != QueueKind::interval && queue != QueueKind::memory;
}

char padding_of(std::size_t number) noexcept { return static_cast<char>('a' + number % 26); }

}  // namespace

std::string Ledger::add(QueueKind queue, std::size_t size) {
  std::string body = fmt::format("{:0{}}", count_, number_digits);
  body.resize(std::max(size, number_digits), padding_of(count_));
  records_.at(count_) = {.leased_until = {},
                         .size = static_cast<std::uint32_t>(body.size()),
                         .queue = queue,
                         .fate = Fate::uncertain,
                         .fate_before_erase = Fate::uncertain};
  ++count_;
  return body;
}

Ledger::Record* Ledger::record_of(std::string_view body) noexcept {
  std::size_t number = count_;
  if (body.size() >= number_digits) std::from_chars(body.data(), body.data() + number_digits, number);
  return number < count_ ? &records_[number] : nullptr;
}

void Ledger::sent(std::string_view body, errc outcome) {
  Record& record = *record_of(body);
  if (happened(outcome) == Happened::no) record.fate = Fate::refused;
  if (outcome != errc::ok || !is_durable(record.queue)) return;
  record.fate = Fate::stored;
  ++acknowledged_;
}

void Ledger::delivered(const Delivery& delivery, std::chrono::milliseconds asked,
                       std::chrono::milliseconds length) {
  const std::string_view body = delivery.body();
  if (body.empty()) return;  // a schedule's message
  const std::string_view number = body.substr(0, number_digits);
  Record* record = record_of(body);
  if (record == nullptr || record->size != body.size() ||
      body.find_first_not_of(padding_of(record - records_.data()), number_digits) != std::string_view::npos)
    return violate("message {} was never sent, or was altered", number);
  if (record->fate == Fate::refused)
    violate("message {} was delivered although its send was refused", number);
  if (record->fate == Fate::deleted) violate("message {} was delivered after its delete", number);
  // Both times are rounded down.
  if (const auto early = record->leased_until - true_time(); early.count() > 1)
    violate("the lease of message {} ended {} ms early", number, early.count());
  // In a FIFO queue, returning one message also ends the leases of others.
  if (is_durable(record->queue) && record->queue != QueueKind::fifo) record->leased_until = asked + length;
}

void Ledger::may_return(std::string_view body) noexcept {
  if (Record* record = record_of(body)) record->leased_until = {};
}

void Ledger::may_erase(std::string_view body) noexcept {
  if (Record* record = record_of(body))
    record->fate_before_erase = std::exchange(record->fate, Fate::uncertain);
}

void Ledger::erased(std::string_view body, errc outcome) noexcept {
  Record* record = record_of(body);
  if (record == nullptr || !is_durable(record->queue)) return;
  if (outcome == errc::ok) record->fate = Fate::deleted;
  if (happened(outcome) == Happened::no) record->fate = record->fate_before_erase;
}

void Ledger::may_purge(QueueKind queue) noexcept {
  if (queue == QueueKind::dead) queue = QueueKind::work;
  for (Record& record : records()) {
    if (record.queue == queue && record.fate == Fate::stored) record.fate = Fate::uncertain;
  }
}

void Ledger::check_nothing_is_left() {
  const auto all = records();
  const auto first = std::ranges::find(all, Fate::stored, &Record::fate);
  if (first == all.end()) return;
  violate("{} acknowledged messages were lost, the first being {} of queue {}",
          std::ranges::count(all, Fate::stored, &Record::fate), first - all.begin(),
          queue_names.at(static_cast<std::size_t>(first->queue)));
}

}  // namespace peerq::progress
