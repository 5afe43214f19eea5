#include "checked_node.hpp"

#include "clocks.hpp"
#include "support/failing_allocations.hpp"

namespace peerq::progress {

void CheckedNode::begin(const char* name) noexcept {
  ledger_.call_began = std::chrono::steady_clock::now();
  ledger_.call = name;
}

bool CheckedNode::is_disturbed() const noexcept {
  return allocations_fail_ && test::FailingAllocations::has_failed();
}

void CheckedNode::check(const char* name, Space space, const Error& error) {
  // A call that only some parts of a spread queue refuse has taken effect in the others (S84).
  const bool is_partly_refused =
      error.code == errc::outcome_unknown && error.detail.contains("parts, with storage_full");
  const bool is_refused = error.code == errc::storage_full || is_partly_refused;
  const bool is_stuck = is_refused ? space == Space::not_needed
                                   : error.code == errc::timeout || happened(error.code) == Happened::unknown;
  if (error.code == errc::corrupt || (is_stuck && !is_disturbed()))
    ledger_.violate("{}: {}: {}", name, name_of(error.code), error.detail);
}

bool CheckedNode::open(const std::string& directory, std::uint64_t max_disk_bytes) {
  // Only a directory that holds nothing yet may lack the space to open.
  const Space space = ledger_.acknowledged() == 0 ? Space::needed : Space::not_needed;
  auto opened = call("open", space, [&] {
    return Node::open(
        {.data_dir = directory, .max_disk_bytes = max_disk_bytes, .call_timeout = call_timeout});
  });
  if (opened) node_.emplace(std::move(*opened));
  if (!opened && opened.error().code != errc::storage_full && !is_disturbed())
    ledger_.violate("open: {}: {}", name_of(opened.error().code), opened.error().detail);
  return node_.has_value();
}

void CheckedNode::close() {
  (void)call("close", Space::needed, [&] { return node().close(call_timeout); });
}

void CheckedNode::destroy() {
  begin("the destructor");
  node_.reset();
}

std::optional<Queue> CheckedNode::find(QueueKind kind) {
  const std::string_view name = queue_names.at(static_cast<std::size_t>(kind));
  const bool may_be_incomplete = kind == QueueKind::spread && !ledger_.has_spread_queue;
  auto queue = call("open_queue", may_be_incomplete ? Space::needed : Space::not_needed,
                    [&] { return node().open_queue(name); });
  if (!queue) return std::nullopt;
  if (kind == QueueKind::spread) ledger_.has_spread_queue = true;
  return std::move(*queue);
}

std::size_t CheckedNode::send(const Queue& queue, std::span<const Message> messages,
                              const BatchOptions& options) {
  const auto results = call("send", Space::needed, [&] { return queue.send_each(messages, options); });
  std::size_t acknowledged = 0;
  for (std::size_t i = 0; i < messages.size(); ++i) {
    const Error& error = results ? results->at(i).error() : results.error();
    check("send", Space::needed, error);
    ledger_.sent(messages[i].body, error.code);
    if (error.code == errc::ok) ++acknowledged;
  }
  return acknowledged;
}

Space CheckedNode::space_for_leases(const Queue& queue) {
  const auto statistics = call("statistics", Space::not_needed, [&] { return queue.statistics(); });
  return statistics && statistics->in_flight >= limits::batch_max ? Space::needed : Space::not_needed;
}

std::vector<Delivery> CheckedNode::receive(const Queue& queue, const ReceiveOptions& options) {
  const Space space = space_for_leases(queue);
  const auto asked = true_time();
  auto deliveries = call("receive", space, [&] { return queue.receive(options); });
  if (!deliveries) return {};
  for (const Delivery& delivery : *deliveries)
    ledger_.delivered(delivery, asked, options.visibility_timeout.value());
  return std::move(*deliveries);
}

void CheckedNode::erase(const Queue& queue, std::span<const Delivery> deliveries) {
  if (deliveries.empty()) return;
  for (const Delivery& delivery : deliveries) ledger_.may_erase(delivery.body());
  const auto results = call("erase", Space::not_needed, [&] { return queue.erase(deliveries); });
  for (std::size_t i = 0; i < deliveries.size(); ++i) {
    const Error& error = results ? results->at(i).error() : results.error();
    check("erase", Space::not_needed, error);
    // A message that is already gone may be in the dead-letter queue.
    const bool was_gone = error.code == errc::ok && results->at(i)->already_gone;
    ledger_.erased(deliveries[i].body(), was_gone ? errc::message_not_found : error.code);
  }
}

void CheckedNode::purge(QueueKind kind, const Queue& queue) {
  ledger_.may_purge(kind);
  (void)call("purge", Space::not_needed, [&] { return queue.purge(); });
}

}  // namespace peerq::progress
