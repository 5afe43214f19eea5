#include "harness/model/open_questions.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace peerq::model {

namespace {

using Messages = std::map<Sequence, ModelMessage>;

Messages::iterator find(Messages& messages, MessageId id) {
  return std::find_if(messages.begin(), messages.end(),
                      [&](const auto& entry) { return entry.second.id == id; });
}

std::string adopt_retry(ModelMessage& message, const engine::MessageInfo* answer) {
  if (answer == nullptr) return "a message in retry delay is missing";
  if (answer->due < message.due_least || answer->due > message.due + Milliseconds(1))
    return "a retry delay is out of its range";
  message.due = answer->due;
  return {};
}

/// The same when it was rejected in the entry that returned it: retention counts from the end of its delay.
std::string adopt_moved_retry(ModelMessage& message, const engine::MovingRow& answer) {
  if (answer.arrived == message.arrived) return {};  // also when no delay came of it
  if (answer.arrived < message.due_least || answer.arrived > message.arrived + Milliseconds(1))
    return "a message moves with a retry delay that is out of its range";
  message.arrived = answer.arrived;
  return {};
}

std::string adopt_positions(Messages& messages, const std::vector<const engine::MessageInfo*>& answers) {
  std::vector<Messages::node_type> nodes;
  std::set<Sequence> positions;
  for (const auto* answer : answers) {
    const auto at = find(messages, answer->id);
    if (at == messages.end()) return "an answer about an unknown message";
    positions.insert(at->first);
    nodes.push_back(messages.extract(at));
  }
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (positions.erase(answers[i]->sequence) == 0) return "dead-lettered messages have unexpected positions";
    nodes[i].key() = nodes[i].mapped().sequence = answers[i]->sequence;
    messages.insert(std::move(nodes[i]));
  }
  return {};
}

void adopt_cause(ReferenceModel& model, const OpenQuestion& question, engine::NoteRow& note,
                 const engine::NoteRow& answer) {
  const auto cause = answer.cause;
  const bool allowed = cause == engine::Cause::time_to_live || cause == engine::Cause::retention;
  if (!question.either_cause || !allowed) return;
  const auto outcome = model.outcomes.find(question.id);
  const bool told = outcome != model.outcomes.end() && outcome->second.cause == note.cause;
  if (told) outcome->second.cause = cause;
  note.cause = note.history.back().cause = cause;
}

/// Reassigns these groups' values in ascending order.
void hand_out(const std::map<Sequence, ModelGroup*>& in_order, auto value) {
  std::set<std::uint64_t> values;
  for (const auto& [position, group] : in_order) values.insert(value(*group));
  auto next = values.begin();
  for (const auto& [position, group] : in_order) value(*group) = *next++;
}

/// Groups that began, or opened, with what arrived did so in the order of the arrivals.
void adopt_places(ModelQueue& queue, std::uint64_t turn,
                  const std::vector<const engine::MessageInfo*>& answers) {
  std::map<std::string, Sequence> firsts;
  std::set<std::string> opened;
  for (const auto* answer : answers) {
    const auto& message = queue.messages.at(answer->sequence);
    if (message.group_id.empty()) continue;
    const auto first = firsts.try_emplace(message.group_id, answer->sequence).first;
    first->second = std::min(first->second, answer->sequence);
    if (message.opened && message.opened == queue.groups.at(message.group_id).place)
      opened.insert(message.group_id);
  }
  std::map<Sequence, ModelGroup*> begun;
  std::map<Sequence, ModelGroup*> in_order;
  for (const auto& [name, first] : firsts) {
    auto& group = queue.groups.at(name);
    if (group.age > turn) begun[first] = &group;
    if (opened.contains(name)) in_order[first] = &group;
  }
  hand_out(begun, [](ModelGroup& group) -> std::uint64_t& { return group.age; });
  hand_out(in_order, [](ModelGroup& group) -> std::uint64_t& { return *group.place; });
}

}  // namespace

std::vector<OpenQuestion> open_questions(const ReferenceModel& before, const ReferenceModel& model) {
  std::vector<OpenQuestion> open;
  for (const auto& [id, queue] : model.queues) {
    for (const auto& [position, m] : queue.messages) {
      const bool waits = m.state == engine::MessageState::delayed && m.due_least.ms != 0;
      if (waits) open.push_back({OpenQuestion::retry, id, m.id});
    }
  }
  for (const auto& [key, one] : model.moving) {
    const auto& m = one.message;
    if (m.due_least.ms != 0) open.push_back({OpenQuestion::moved_retry, key.queue, m.id});
  }
  for (const auto& [id, queue] : before.queues) {
    const QueueId dead = queue.dead_letter;
    const bool here = model.queues.contains(dead);
    if (dead.value == 0 || !queue.options.dead_letter_expired || model.halted) continue;
    for (const auto& [position, m] : queue.messages) {
      const WallTime life = before.end(m, Cause::time_to_live);
      const WallTime kept = before.end(m, Cause::retention);
      // What returns is judged at once (S40), unless it parks its group (S45).
      const bool parks = queue.fifo() && queue.options.poison == Poison::park_group;
      const bool judged = m.state == engine::MessageState::in_flight && !parks;
      if (judged || std::min(life, kept) > model.now.wall) continue;
      open.push_back({here ? OpenQuestion::position : OpenQuestion::transfer, here ? dead : id, m.id,
                      std::max(life, kept) <= model.now.wall});
    }
  }
  return open;
}

bool places_left_open(const ReferenceModel& before, const ReferenceModel& model,
                      const std::vector<OpenQuestion>& questions) {
  return std::ranges::any_of(questions, [&](const OpenQuestion& question) {
    if (question.kind != OpenQuestion::position || !before.queues.contains(question.queue)) return false;
    const ModelQueue& was = before.queues.at(question.queue);
    const ModelQueue& is = model.queues.at(question.queue);
    const auto came =
        std::ranges::find_if(is.messages, [&](const auto& entry) { return entry.second.id == question.id; });
    if (came == is.messages.end()) return false;
    const std::string& name = came->second.group_id;
    if (name.empty() || !was.groups.contains(name) || !was.groups.at(name).place) return false;
    const int level = came->second.priority;
    const bool had_own_turn = was.groups.at(name).kept.contains(level);
    const bool stayed_open = std::ranges::any_of(was.messages, [&](const auto& entry) {
      const auto& [position, m] = entry;
      if (had_own_turn && m.priority != level) return false;
      return m.group_id == name && m.state == engine::MessageState::ready && is.messages.contains(position);
    });
    // A group that is alone comes first in either case.
    const bool has_others = std::ranges::any_of(is.messages, [&](const auto& entry) {
      const ModelMessage& m = entry.second;
      return m.state == engine::MessageState::ready && m.group_id != name;
    });
    return !stayed_open && has_others;
  });
}

std::string adopt(ReferenceModel& model, const std::vector<OpenQuestion>& questions, QueueId queue,
                  std::uint64_t turn, const std::vector<engine::MessageInfo>& answers) {
  const auto known = model.queues.find(queue);
  if (known == model.queues.end()) return {};
  auto& messages = known->second.messages;
  std::vector<const engine::MessageInfo*> moved;
  for (const auto& question : questions) {
    if (question.queue != queue || question.moves()) continue;
    const auto found = std::find_if(answers.begin(), answers.end(),
                                    [&](const auto& answer) { return answer.id == question.id; });
    const auto* answer = found == answers.end() ? nullptr : &*found;
    if (question.kind == OpenQuestion::retry) {
      if (auto wrong = adopt_retry(find(messages, question.id)->second, answer); !wrong.empty()) return wrong;
      continue;
    }
    const auto at = find(messages, question.id);
    if (answer == nullptr && at == messages.end()) continue;  // it moved on immediately
    if (answer == nullptr || at == messages.end())
      return "an expired message is not in the dead-letter queue";
    adopt_cause(model, question, at->second.note, answer->note);
    moved.push_back(answer);
  }
  auto wrong = adopt_positions(messages, moved);
  if (wrong.empty()) adopt_places(known->second, turn, moved);
  return wrong;
}

std::string adopt(ReferenceModel& model, const std::vector<OpenQuestion>& questions, QueueId queue,
                  const std::vector<engine::MovingMessage>& answers) {
  std::map<MessageId, const OpenQuestion*> open;
  for (const auto& question : questions) {
    if (question.queue == queue && question.kind == OpenQuestion::transfer) open[question.id] = &question;
  }
  std::map<engine::MovingRow::Key, std::uint64_t> places;  // and what comes before each
  std::map<MessageId, ModelMoving> moving;
  for (const auto& [key, one] : model.moving) {
    if (!open.contains(one.message.id)) continue;
    places[key] = one.after;
    moving[one.message.id] = one;
  }
  for (const auto& answer : answers) {
    if (!open.contains(answer.row.id)) continue;
    if (!places.contains(answer.key) || !moving.contains(answer.row.id))
      return "messages wait for another shard in unexpected places";
    auto& one = model.moving[answer.key] = moving[answer.row.id];
    one.after = places[answer.key];
    adopt_cause(model, *open[answer.row.id], one.message.note, answer.row.note);
  }
  for (const auto& answer : answers) {
    const auto one = model.moving.find(answer.key);
    if (one == model.moving.end() || one->second.message.due_least.ms == 0) continue;
    if (auto wrong = adopt_moved_retry(one->second.message, answer.row); !wrong.empty()) return wrong;
  }
  return {};
}

std::string adopt_held(ModelQueue& queue, const std::vector<engine::GroupInfo>& answers) {
  std::map<std::string, std::vector<ModelMessage*>> open;
  for (auto& [position, m] : queue.messages) {
    if (m.holds && m.due_least.ms != 0) open[m.group_id].push_back(&m);
  }
  for (const auto& [name, messages] : open) {
    const auto answer = std::ranges::find(answers, name, &engine::GroupInfo::group_id);
    if (answer == answers.end()) return "a group in retry delay is missing";
    WallTime known;  // the longest delay without jitter
    for (const auto& [position, m] : queue.messages) {
      if (m.group_id == name && m.holds && m.due_least.ms == 0) known = std::max(known, m.due);
    }
    WallTime least = known;
    WallTime most = known;
    for (const auto* m : messages) {
      least = std::max(least, m->due_least);
      most = std::max(most, m->due + Milliseconds(1));
    }
    const WallTime until = answer->held_until;
    if (until < least || until > most) return "a group is held by a retry delay that is out of its range";
    for (auto* m : messages) m->due = until;
    if (messages.size() == 1 && until > known) messages.front()->due_least = {};
  }
  return {};
}

bool delays_left_open(const ReferenceModel& model) {
  return std::ranges::any_of(model.queues, [&](const auto& queue) {
    return std::ranges::any_of(queue.second.messages, [&](const auto& entry) {
      const ModelMessage& m = entry.second;
      return m.due_least.ms != 0 && m.due > model.now.wall && m.state != MessageState::delayed;
    });
  });
}

}  // namespace peerq::model
