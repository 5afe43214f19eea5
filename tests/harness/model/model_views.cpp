#include "harness/model/model_views.hpp"

#include <algorithm>
#include <map>

namespace peerq::model {

engine::Effects apply(ReferenceModel& model, const engine::EntryHeader& header,
                      std::span<const engine::Command> commands) {
  engine::EntryView entry;
  entry.header = header;
  entry.commands = commands;
  std::map<QueueId, std::uint64_t> before;
  for (const auto& [id, queue] : model.queues) before[id] = model.deliverable(id);
  auto effects = model.apply(entry);
  for (const auto& [id, queue] : model.queues) {
    const auto& o = queue.options;
    const bool bounded =
        o.rate.per_second_thousandths + o.group_rate.per_second_thousandths + o.max_in_flight_per_group > 0;
    if (model.deliverable(id) > before[id] && (!bounded || before[id] == 0)) effects.ready.push_back(id);
  }
  return effects;
}

engine::QueueStats facts(const ModelQueue& queue) {
  engine::QueueStats facts;
  facts.counters = queue.counters();
  facts.paused = queue.paused;
  facts.at_in_flight_cap = queue.at_cap();
  for (const auto& [position, m] : queue.messages) {
    if (m.state != MessageState::ready && facts.counters.ready > 0) continue;
    const WallTime due = std::max(m.arrived, m.due);
    facts.oldest = std::min(facts.oldest.value_or(due), due);
  }
  return facts;
}

std::vector<engine::MessageInfo> list(const ReferenceModel& model, QueueId queue) {
  std::vector<engine::MessageInfo> infos;
  for (const auto& [position, m] : model.queues.at(queue).messages) {
    if (model.expiry(m)) continue;
    infos.push_back(m);
    infos.back().lease_left_ms = (m.deadline - model.now.lease).count() / 1000;
  }
  return infos;
}

std::vector<engine::GroupInfo> groups(const ModelQueue& queue, std::optional<GroupState> state) {
  std::vector<engine::GroupInfo> infos;
  for (const auto& [name, group] : queue.groups) {
    const auto info = queue.group(name);
    const bool wanted = state ? (*state == GroupState::parked ? info.parked : info.paused) : info.live > 0;
    if (wanted || (!state && (info.paused || info.parked))) infos.push_back(info);
  }
  return infos;
}

engine::MovingMessage moving_of(const engine::MovingRow::Key& key, const ModelMoving& moving) {
  const auto& m = moving.message;
  engine::MovingMessage out{key, {}, m.payload};
  out.row.after = moving.after;
  out.row.id = m.id;
  out.row.counted_bytes = m.counted_bytes;
  out.row.attempt = m.attempt;
  out.row.receive_count = m.receive_count;
  out.row.priority = m.priority;
  out.row.arrived = m.arrived;
  out.row.first_sent = m.first_sent;
  out.row.time_to_live_ms = m.time_to_live_ms;
  out.row.redriven = moving.redrive > 0;
  out.row.group = m.group_id;
  out.row.note = m.note;
  return out;
}

}  // namespace peerq::model
