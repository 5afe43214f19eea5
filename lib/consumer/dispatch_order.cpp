#include "consumer/dispatch_order.hpp"

#include <algorithm>
#include <iterator>
#include <span>

#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

bool is_received_ahead(const HeldPtr& held) noexcept { return held->ahead.has_value(); }

}  // namespace

void HeldSet::insert(const HeldPtr& held) {
  PEERQ_ASSERT(!contains(*held));
  messages_.push_back(held);
  (*held).*position_ = messages_.size() - 1;
}

void HeldSet::erase(Held& held) noexcept {
  if (!contains(held)) return;
  const std::size_t position = held.*position_;
  PEERQ_ASSERT(messages_[position].get() == &held);
  Held& last = *messages_.back();
  last.*position_ = position;
  held.*position_ = Held::absent;
  messages_[position].swap(messages_.back());
  messages_.pop_back();
}

void DispatchOrder::add(HeldPtr held) {
  const GroupLease* lease = held->group_lease();
  if (lease == nullptr) return ready_.push_back(std::move(held));
  const auto [at, is_new] = groups_.try_emplace(Access::state(held->delivery)->group_id);
  Group& group = at->second;
  if (is_new) group.current = held;
  // The previous message keeps its lease alive, so no other lease can have that address.
  const Held& previous = group.waiting.empty() ? *group.current : *group.waiting.back();
  const bool shares_lease = !is_new && previous.group_lease() == lease;
  held->shared_renewal = shares_lease ? previous.shared_renewal : std::make_shared<LeaseRenewal>();
  if (is_new) return ready_.push_back(std::move(held));
  group.waiting.push_back(std::move(held));
}

bool DispatchOrder::add_rerun(const HeldPtr& held) {
  if (held->group_lease() != nullptr) {
    const auto [at, is_new] = groups_.try_emplace(Access::state(held->delivery)->group_id);
    if (is_new) at->second.current = held;
    if (at->second.current != held) return false;
  }
  const auto end = ready_.begin() + static_cast<std::ptrdiff_t>(reruns());
  ready_.insert(std::ranges::upper_bound(ready_.begin(), end, held->place, {}, &Held::place), held);
  return true;
}

std::size_t DispatchOrder::reruns() const noexcept {
  return static_cast<std::size_t>(std::ranges::find(ready_, false, &Held::is_rerun) - ready_.begin());
}

HeldPtr DispatchOrder::take() {
  PEERQ_ASSERT(!ready_.empty());
  HeldPtr held = std::move(ready_.front());
  ready_.pop_front();
  PEERQ_ASSERT(!held->begun && !held->settled);
  held->begun = true;
  return held;
}

void DispatchOrder::finish(const Held& held) {
  const auto group = group_of(held);
  if (group != groups_.end() && group->second.current.get() == &held) advance(group);
}

void DispatchOrder::finish_if_last(const Held& held) {
  const auto group = group_of(held);
  if (group != groups_.end() && group->second.waiting.empty()) groups_.erase(group);
}

std::vector<HeldPtr> DispatchOrder::drop_lease_of(const Held& held) {
  std::vector<HeldPtr> out;
  const auto at = group_of(held);
  if (at == groups_.end()) return out;
  Group& group = at->second;
  const auto shares = [&](const HeldPtr& other) { return other->group_lease() == held.group_lease(); };
  const bool head = !group.current->begun && shares(group.current);
  if (head) {
    out.push_back(group.current);
    std::erase(ready_, group.current);
  }
  std::copy_if(group.waiting.begin(), group.waiting.end(), std::back_inserter(out), shares);
  std::erase_if(group.waiting, shares);
  if (head) advance(at);
  return out;
}

bool DispatchOrder::drop_if_waiting(const HeldPtr& held, std::size_t keep) {
  PEERQ_ASSERT(held->group_lease() == nullptr);
  const auto first = ready_.begin() + static_cast<std::ptrdiff_t>(std::min(keep, ready_.size()));
  const auto found = std::find(first, ready_.end(), held);
  if (found == ready_.end()) return false;
  ready_.erase(found);
  return true;
}

std::vector<HeldPtr> DispatchOrder::drop_waiting(std::size_t keep) {
  const auto first = ready_.begin() + static_cast<std::ptrdiff_t>(std::min(keep, ready_.size()));
  std::vector<HeldPtr> out(first, ready_.end());
  for (auto& [name, group] : groups_) {
    out.insert(out.end(), group.waiting.begin(), group.waiting.end());
    group.waiting.clear();
  }
  for (auto head = first; head != ready_.end(); ++head) {
    if (const auto group = group_of(**head); group != groups_.end()) groups_.erase(group);
  }
  ready_.erase(first, ready_.end());
  return out;
}

const Held* DispatchOrder::first_ahead() const noexcept {
  const auto found = std::ranges::find_if(ready_, is_received_ahead);
  return found == ready_.end() ? nullptr : found->get();
}

std::vector<HeldPtr> DispatchOrder::drop_ahead() {
  std::vector<HeldPtr> out;
  std::ranges::copy_if(ready_, std::back_inserter(out), is_received_ahead);
  std::erase_if(ready_, is_received_ahead);
  const std::size_t heads = out.size();
  for (auto& [name, group] : groups_) {
    // Whatever follows a message that returns must return too.
    const bool is_head_dropped = !group.current->begun && is_received_ahead(group.current);
    const auto first =
        is_head_dropped ? group.waiting.begin() : std::ranges::find_if(group.waiting, is_received_ahead);
    out.insert(out.end(), first, group.waiting.end());
    group.waiting.erase(first, group.waiting.end());
  }
  for (const HeldPtr& held : std::span(out).first(heads)) finish(*held);
  return out;
}

HeldPtr DispatchOrder::promote_lone() {
  const auto lone = std::ranges::find_if(ready_, &Held::runs_alone);
  if (lone == ready_.end()) return nullptr;
  std::rotate(ready_.begin(), lone, std::next(lone));
  return ready_.front();
}

DispatchOrder::Groups::iterator DispatchOrder::group_of(const Held& held) {
  if (held.group_lease() == nullptr) return groups_.end();
  return groups_.find(Access::state(held.delivery)->group_id);
}

void DispatchOrder::advance(Groups::iterator group) {
  auto& [current, waiting] = group->second;
  if (waiting.empty()) {
    groups_.erase(group);
    return;
  }
  current = std::move(waiting.front());
  waiting.pop_front();
  ready_.push_back(current);
}

}  // namespace peerq::detail
