// LogMaker: queues, their parameters, and operator commands.
#include "harness/model/log_maker.hpp"
#include "harness/model/model_views.hpp"
#include "peerq/base/limits.hpp"

namespace peerq::model {

void LogMaker::create(test::Random& dice, std::size_t index) {
  engine::QueueConfig config;
  config.id = QueueId(next_queue_++);
  config.version = 1;
  config.name = "queue" + std::to_string(index);
  config.options = some_options(dice, index);
  config.dead_letter = some_dead_letter(dice, index);
  names_[index] = config.id;
  push(dice, engine::Configure{config, false});
}

void LogMaker::add_configure(test::Random& dice) {
  const std::size_t index = dice.below(name_count);
  const auto* known = model_.config(names_[index]);
  if (known == nullptr) return push(dice, engine::Tick{});
  engine::Configure configure{*known, false};
  auto& config = configure.config;
  config.version += 1;
  if (dice.chance(15)) {
    configure.removed = true;
    removed_.push_back(config.id);
    names_[index] = {};
    return push(dice, configure);
  }
  if (dice.chance(30)) {
    config.paused = !config.paused;
  } else {
    config.options = some_options(dice, index);
    config.dead_letter = some_dead_letter(dice, index);
  }
  if (dice.chance(10)) config.version -= 1 + dice.below(2);
  push(dice, configure);
}

QueueId LogMaker::some_dead_letter(test::Random& dice, std::size_t index) const {
  if (with_shards_ && dice.chance(25)) return QueueId(9000 + dice.below(2));
  if (index + 1 >= name_count || !dice.chance(70)) return {};
  const std::size_t chosen = index + 1 + dice.below(name_count - index - 1);
  return types_[chosen] == types_[index] ? names_[chosen] : QueueId{};
}

/// Priorities, caps, rates, windows.
void LogMaker::some_flow(test::Random& dice, QueueOptions& options) const {
  if (with_priorities_ && dice.chance(40)) {
    options.priority_mode = PriorityMode::weighted;
    if (dice.chance(60)) {
      for (auto& weight : options.weights) weight = static_cast<std::uint16_t>(1 + dice.below(4));
    }
  }
  if (with_priorities_ && dice.chance(40))
    options.priority_aging = Milliseconds(dice.pick({1000, 1500, 5000}));
  if (with_groups_ && dice.chance(25))
    options.max_in_flight_per_group = static_cast<std::uint32_t>(1 + dice.below(3));
  const auto rate = [&](RateLimit& limit) {
    limit.per_second_thousandths =
        dice.pick<std::uint32_t>({1, 300, 1000, 2500, 20'000, 1'000'000, 4'000'000'000});
    limit.burst = static_cast<std::uint32_t>(dice.pick({0, 0, 1, 2, 3}));
  };
  if (dice.chance(20)) rate(options.rate);
  if (with_groups_ && dice.chance(15)) rate(options.group_rate);
  if (dice.chance(8)) options.windows.resize(1);
}

QueueOptions LogMaker::some_options(test::Random& dice, std::size_t index) const {
  QueueOptions options;
  options.type = types_[index];
  options.poison = poisons_[index];
  if (index != 2) options.tags["peerq:poison"] = "named";  // that one is as 0.5.0 created it (S45)
  options.visibility_timeout = Milliseconds(dice.pick({1, 3, 10, 10, 100, 1000}));
  options.max_lease_time = options.visibility_timeout * dice.pick({1, 2, 10, 1000});
  if (dice.chance(10)) options.max_message_size = 1 + dice.below(20);
  if (dice.chance(15)) options.max_messages = dice.below(10);
  if (dice.chance(10)) options.max_bytes = 20 + dice.below(200);
  if (dice.chance(10)) options.delay = Milliseconds(dice.pick({1, 20, 500}));
  if (dice.chance(10)) options.time_to_live = Milliseconds(dice.pick({1, 30, 2000}));
  if (with_retention_ && dice.chance(50))
    options.retention = Milliseconds(dice.pick({1000, 1500, 3000, 20'000}));
  if (dice.chance(60)) options.max_receives = static_cast<std::uint32_t>(1 + dice.below(3));
  options.dead_letter_expired = dice.chance(70);
  options.retry.base = Milliseconds(dice.pick({0, 0, 10, 100}));
  options.retry.cap = Milliseconds(dice.pick({50, 1000, 900'000}));
  options.retry.factor_thousandths = static_cast<std::uint32_t>(dice.pick({1000, 2000, 2000, 3000, 1500}));
  options.retry.jitter_thousandths = static_cast<std::uint32_t>(dice.pick({0, 0, 200, 500}));
  if (dice.chance(25)) options.max_in_flight = static_cast<std::uint32_t>(1 + dice.below(4));
  if (with_deduplication_)
    options.deduplication_window = Milliseconds(dice.pick({0, 1, 20, 300, 5000, 300'000}));
  if (dice.chance(40)) {
    options.overflow = dice.chance(75) ? Overflow::drop_oldest : Overflow::block;
    if (dice.chance(60)) options.max_messages = 1 + dice.below(8);
  }
  some_flow(dice, options);
  options.deduplication_scope = scopes_[index];
  options.deduplication_mode = modes_[index];
  return options;
}

void LogMaker::add_cancel(test::Random& dice) {
  engine::Cancel cancel;
  cancel.queue = some_queue(dice);
  if (with_unique_jobs_ && header_.version >= 9 && dice.chance(40)) {
    const engine::SendItem item = send_item(dice, cancel.queue);
    const Bytes key = dice.chance(90) ? keep("d" + std::to_string(dice.below(5))) : item.deduplication_id;
    return push(dice, engine::CancelByKey{cancel.queue, key, item.group_id});
  }
  auto& ids = ids_.emplace_back();
  const auto known = model_.queues.find(cancel.queue);
  if (known != model_.queues.end()) {
    for (const auto& [position, message] : known->second.messages) {
      const bool is_target = with_unique_jobs_ && message.state == engine::MessageState::in_flight;
      if (dice.chance(is_target ? 50 : 10)) ids.push_back(message.id);
    }
  }
  if (dice.chance(20)) ids.push_back({cancel.queue, some_position(dice)});
  if (!ids.empty() && dice.chance(5)) ids.push_back(ids.front());
  if (ids.empty() && !dice.chance(10)) return add_receive(dice);
  cancel.ids = ids;
  if (with_unique_jobs_ && dice.chance(70)) return push(dice, engine::CancelRunning{cancel.queue, ids});
  push(dice, cancel);
}

void LogMaker::add_change_group(test::Random& dice) {
  engine::ChangeGroup change;
  change.queue = some_queue(dice);
  const auto known = model_.queues.find(change.queue);
  if (known == model_.queues.end() || (!with_groups_ && !dice.chance(5))) return add_receive(dice);
  using enum engine::GroupVerb;
  const bool fifo = known->second.fifo();
  change.verb =
      fifo || dice.chance(3) ? dice.pick({pause, resume, park, unpark}) : dice.pick({pause, resume});
  std::string name = some_group(dice, change.queue);
  for (const auto& [other, group] : known->second.groups) {
    if ((change.verb == resume && group.paused) || (change.verb == unpark && group.parked)) name = other;
  }
  // Derived from the time, so that a seed decides the rest as without it.
  if (header_.version >= 12 && header_.stamps.lease.us / 1000 % 2 == 0) {
    if (change.verb == park) change.verb = park_failed;
    if (change.verb == unpark) change.verb = unpark_failed;
  }
  if (dice.chance(1))
    name = std::string(dice.chance(50) ? 0 : limits::group_id_size_max + dice.below(2), 'g');
  change.group_id = keep(name);
  push(dice, change);
}

void LogMaker::add_window(test::Random& dice) {
  engine::SetWindow window;
  window.queue = some_queue(dice);
  for (const QueueId queue : names_) {
    const auto* config = model_.config(queue);
    if (config != nullptr && !config->options.windows.empty() && dice.chance(70)) window.queue = queue;
  }
  const auto* config = model_.config(window.queue);
  if (config == nullptr || config->options.windows.empty()) return add_receive(dice);
  window.version = config->version - (dice.chance(10) ? 1 : 0);
  window.open = dice.chance(70);
  window.turns_ms = some_times(dice, 3);
  push(dice, window);
}

void LogMaker::add_kick(test::Random& dice) {
  engine::Kick kick;
  kick.queue = some_queue(dice);
  if (dice.chance(50) || model_.config(kick.queue) == nullptr) {
    kick.max_messages = static_cast<std::uint32_t>(dice.below(4));
  } else {
    auto& ids = ids_.emplace_back();
    for (const auto& message : list(model_, kick.queue)) {
      if (message.state == engine::MessageState::parked ? dice.chance(50) : dice.chance(3))
        ids.push_back(message.id);
    }
    if (dice.chance(10)) ids.push_back({kick.queue, some_position(dice)});
    kick.ids = ids;
  }
  push(dice, kick);
}

void LogMaker::add_retry_now(test::Random& dice) {
  const QueueId queue = some_queue(dice);
  const auto known = model_.queues.find(queue);
  if (known == model_.queues.end()) return add_receive(dice);
  auto& ids = ids_.emplace_back();
  for (const auto& [position, message] : known->second.messages) {
    if (dice.chance(message.due > header_.stamps.wall ? 70 : 2)) ids.push_back(message.id);
  }
  if (ids.empty()) return add_receive(dice);
  push(dice, engine::RetryNow{queue, ids});
}

}  // namespace peerq::model
