// Sends keep their order across a change of leader (S61). A send that could overtake an older one waits at a
// gate of this peer:
// - while this peer is the leader but has not applied its whole log: a refused send would come back too late;
// - while older sends are coming back that it had forwarded to the previous leader;
// - while it serves the data shard but not the catalog: a user's send needs both, and would be forwarded
//   ahead of older ones that are still in the data shard's log;
// - after it has stepped down, until it knows which of the sends that it proposed have to be resent.
// Each of these ends by itself, the last one at the latest by the deadlines of the proposed sends.

#include <algorithm>
#include <utility>

#include "node/core.hpp"
#include "peerq/base/plant.hpp"

namespace peerq::node {

bool Core::is_about_to_serve() const {
  const Shard& data = shards_[data_shard.value];
  return takes_part(data) && data.group->leading() && !data.serves;
}

/// Whether something that was proposed here may still have to be sent again. What others had forwarded, they
/// send again themselves.
bool Core::has_undecided() const {
  const auto is_open = [](const std::shared_ptr<Request>& request) {
    return request != nullptr && request->stage != Stage::finished && !request->is_forwarded &&
           OrderGate::concerns(*request);
  };
  const auto has_open = [&](const EntryUnderWay& entry) {
    return std::any_of(entry.requests.begin(), entry.requests.end(), is_open);
  };
  const Shard& data = shards_[data_shard.value];
  return std::any_of(data.under_way.begin(), data.under_way.end(), has_open) ||
         std::any_of(data.lost.begin(), data.lost.end(),
                     [&](const auto& lost) { return has_open(lost.second); });
}

/// Where a request waits, or would.
OrderGate& Core::gate_of(const Request& request) noexcept {
  if (shard(request.shard).group == nullptr) return early_;
  return request.is_forwarded ? forwarded_sends_ : own_sends_;
}

/// Who closes turns everybody away, so nobody waits for that.
bool Core::is_closed(const OrderGate& gate) const {
  if (closing_.load(std::memory_order_relaxed)) return false;
  if (&gate == &early_) return !has_news_;
  if (is_about_to_serve()) return true;
  const bool serves_data_only = shards_[data_shard.value].serves && !shards_[catalog_shard.value].serves &&
                                !PEERQ_PLANTED(user_send_overtakes);
  return &gate == &own_sends_ && (returning_ != nullptr || is_undecided_ || serves_data_only);
}

/// Also while somebody older is still there, who goes with the next step.
bool Core::has_to_wait(const Request& request) {
  if (!OrderGate::concerns(request)) return false;
  const OrderGate& gate = gate_of(request);
  return !gate.empty() || is_closed(gate);
}

/// Whether it goes no further now. The first time that it comes it gets its place among all. No other peer
/// ever leads what only this one has.
bool Core::waits_at_gate(const std::shared_ptr<Request>& request) {
  if (shard(request->shard).group == nullptr || !OrderGate::concerns(*request)) return false;
  if (request->way != nullptr && request->way->is_cut) {
    finish(request, Error(errc::no_quorum));
    return true;
  }
  const bool is_new = request->arrival == 0;
  if (is_new) request->arrival = ++last_arrival_;
  if (!has_to_wait(*request)) return false;
  Error error = is_new ? check_waiting(*request) : Error();
  if (error.code == errc::ok) {
    hold_back(request);
  } else {
    finish(request, std::move(error));
  }
  return true;
}

void Core::hold_back(const std::shared_ptr<Request>& request) {
  next_deadline_ = std::min(next_deadline_, request->deadline);
  gate_of(*request).add(request);
}

/// Whether somebody is there who may go on.
bool Core::can_go_on(const OrderGate& gate) {
  if (gate.empty()) return false;
  is_undecided_ = is_undecided_ && has_undecided();
  return !is_closed(gate);
}

/// Before what came after them: they are served here now, or elsewhere.
void Core::release_sends() {
  for (OrderGate* gate : gates()) {
    if (!can_go_on(*gate)) continue;
    has_news_ = has_news_ && gate != &early_;
    for (const auto& request : gate->take_all()) admit(request);
  }
}

/// An older word says nothing of what was passed on since.
void Core::all_returned(const std::shared_ptr<Request>& leader) {
  if (returning_ == leader) returning_ = nullptr;
  finish(leader);
}

/// How many were looked at.
std::size_t Core::expire_held() {
  has_news_ = true;  // somebody may have waited for long enough
  std::size_t looks = 0;
  for (OrderGate* gate : gates()) {
    looks += gate->size();
    for (const auto& request : gate->take_late(now_, next_deadline_)) {
      finish(request, Error(errc::no_quorum));
    }
  }
  return looks;
}

}  // namespace peerq::node
