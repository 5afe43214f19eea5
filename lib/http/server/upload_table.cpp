#include "http/server/upload_table.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace peerq::http::server {

UploadTable::Ticket UploadTable::add(const AddressUsage& address, Evict evict) {
  const std::lock_guard lock(mutex_);
  const Ticket ticket = ++last_ticket_;
  by_address_[&address].uploads.emplace(ticket, Upload{std::move(evict)});
  return ticket;
}

void UploadTable::set_bytes(const AddressUsage& address, Ticket ticket, std::size_t bytes) {
  const std::lock_guard lock(mutex_);
  Group& group = group_of(address, ticket);
  group.bytes -= std::exchange(group.uploads.at(ticket).bytes, bytes);
  group.bytes += bytes;
}

void UploadTable::remove(const AddressUsage& address, Ticket ticket) {
  const std::lock_guard lock(mutex_);
  Group& group = group_of(address, ticket);
  group.bytes -= group.uploads.at(ticket).bytes;
  group.uploads.erase(ticket);
  const auto found = by_address_.find(&address);
  if (found != by_address_.end() && found->second.uploads.empty()) by_address_.erase(found);
}

bool UploadTable::make_room(const AddressUsage& requester, const std::atomic<std::size_t>& sum,
                            std::size_t limit) {
  const std::lock_guard lock(mutex_);
  while (sum > limit + evicted_.bytes) {
    const auto largest =
        std::ranges::max_element(by_address_, {}, [](const auto& entry) { return entry.second.bytes; });
    if (largest == by_address_.end() || largest->first == &requester) return false;
    Group& group = largest->second;
    if (group.bytes <= requester.request_bytes + requester.response_bytes) return false;
    const auto newest = std::prev(group.uploads.end());
    newest->second.evict(newest->first);
    group.bytes -= newest->second.bytes;
    evicted_.bytes += newest->second.bytes;
    evicted_.uploads.insert(group.uploads.extract(newest));
  }
  return true;
}

UploadTable::Group& UploadTable::group_of(const AddressUsage& address, Ticket ticket) {
  if (evicted_.uploads.contains(ticket)) return evicted_;
  return by_address_.at(&address);
}

}  // namespace peerq::http::server
