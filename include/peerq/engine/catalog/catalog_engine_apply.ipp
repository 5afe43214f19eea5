#pragma once
// CatalogEngine: command dispatch, queues (S5-S7, S9-S11, S83) and the desired cluster membership.
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "peerq/engine/catalog/catalog_engine.hpp"
#include "peerq/engine/catalog/members.hpp"

namespace peerq::engine {
inline namespace v1 {

template <Tables T>
void CatalogEngine<T>::apply(LogIndex, const EntryView& entry, Effects& effects) {
  if (Error error = check_entry_version(entry.header.version); error.code != errc::ok)
    throw TablesFailure{std::move(error)};
  effects.clear();
  effects.replies.reserve(entry.commands.size());
  header_ = entry.header;
  effects_ = &effects;
  for (const Command& command : entry.commands)
    std::visit([&](const auto& body) { this->execute(body, effects.replies.emplace_back()); }, command.body);
  effects_ = nullptr;
}

/// Replies with the error of a command on a user, or else lists that user as changed.
template <Tables T>
void CatalogEngine<T>::finish(std::string_view user_name, Error outcome, Reply& reply) {
  if (outcome.code != errc::ok) return detail::fail(reply, std::move(outcome));
  effects_->users.emplace_back(user_name);
}

/// Also succeeds if a queue with the same name and options exists (S6).
template <Tables T>
void CatalogEngine<T>::execute(const CreateQueue& command, Reply& reply) {
  if (Error error = validate_any_name(command.name); error.code != errc::ok)
    return detail::fail(reply, std::move(error));
  if (Error error = validate(command.options); error.code != errc::ok)
    return detail::fail(reply, std::move(error));
  const QueueOptions& options = command.options;
  if (command.is_topic && !are_options_of_topic(options))
    return detail::fail(reply, errc::invalid_argument, "a topic has only a type, partitions and a placement");
  const auto existing = tables_->template find<CatalogQueueRow>(TextKey{std::string(command.name)});
  if (!existing) return create_new(command, reply);
  if (existing->config.topic.is_topic != command.is_topic)
    return detail::fail(reply, wrong_kind(errc::invalid_argument, command.name, !command.is_topic));
  const QueueOptions& stored = existing->config.options;
  const std::string difference =
      first_difference(stored, as_placed(existing->config, command.options, command.any_home));
  if (!difference.empty()) {
    return detail::fail(reply,
                        {errc::queue_exists, "queue " + in_quotes(command.name) +
                                                 " already exists with different options: " + difference});
  }
  reply_with(*existing, reply);
}

template <Tables T>
void CatalogEngine<T>::create_new(const CreateQueue& command, Reply& reply) {
  QueueConfig config{.id = {}, .version = 1, .name = std::string(command.name), .options = command.options};
  config.topic.is_topic = command.is_topic;
  ShardMap map = shards();
  if (Error error = place(command, map, config); error.code != errc::ok)
    return detail::fail(reply, std::move(error));
  const DeadLetterTarget target = check_dead_letter(config);
  if (target.error.code != errc::ok) return detail::fail(reply, target.error);
  const std::uint64_t more = target.missing ? 2 : 1;
  if (counters_.load().queue_count + more > limits::queues_max) {
    return detail::fail(reply, limit_reached(limits::queues_max, "queues"));
  }
  count_parts(std::move(map), config.shards, true);
  config.dead_letter = ensure_dead_letter(target, config, reply);
  // A dead-letter queue that is created with the first queue of a family is the older of the two.
  if (target.missing && config.shards.size() == 1 && config.family == QueueId())
    config.family = config.dead_letter;
  const CatalogQueueRow row = insert_queue(std::move(config));
  if (row.config.dead_letter.value != 0) link(row.config.id, row.config.dead_letter);
  reply_with(row, reply);
}

template <Tables T>
void CatalogEngine<T>::execute(const UpdateQueue& command, Reply& reply) {
  if (Error error = validate(command.options); error.code != errc::ok)
    return detail::fail(reply, std::move(error));
  auto row = find_queue(command.name, command.queue, reply);
  if (!row) return;
  const QueueOptions& now = row->config.options;
  const QueueOptions wanted = as_updated(row->config, command);
  if (Error error = validate_change(row->config.name, now, wanted, row->config.shards.size() > 1);
      error.code != errc::ok)
    return detail::fail(reply, std::move(error));
  if (now == wanted) return reply_with(*row, reply);
  // An option that was kept may conflict with one that has changed.
  if (command.keeps_numbered_options && peerq::detail::numbered_options_size(wanted) != 0) {
    if (Error error = validate(wanted); error.code != errc::ok) return detail::fail(reply, std::move(error));
  }
  if (Error error = check_subscriptions(row->config, wanted); error.code != errc::ok)
    return detail::fail(reply, std::move(error));
  change_options(std::move(*row), wanted, reply);
}

template <Tables T>
void CatalogEngine<T>::change_options(CatalogQueueRow row, const QueueOptions& options, Reply& reply) {
  QueueConfig& config = row.config;
  if (std::exchange(config.options, options).dead_letter_queue != options.dead_letter_queue) {
    const DeadLetterTarget target = check_dead_letter(config);
    if (target.error.code != errc::ok) return detail::fail(reply, target.error);
    if (target.missing && counters_.load().queue_count + 1 > limits::queues_max) {
      return detail::fail(reply, limit_reached(limits::queues_max, "queues"));
    }
    if (config.dead_letter.value != 0) unlink(config.id, config.dead_letter);
    config.dead_letter = ensure_dead_letter(target, config, reply);
    if (config.dead_letter.value != 0) link(config.id, config.dead_letter);
  }
  ++config.version;
  save_queue(row);
  reply_with(row, reply);
}

template <Tables T>
void CatalogEngine<T>::execute(const PauseQueue& command, Reply& reply) {
  auto row = find_queue(command.name, command.queue, reply);
  if (!row) return;
  if (row->config.paused != command.paused) {
    row->config.paused = command.paused;
    ++row->config.version;
    save_queue(*row);
  }
  reply_with(*row, reply);
}

/// The change needs no confirmation, because a home configures its queues from its own copy of the catalog.
template <Tables T>
void CatalogEngine<T>::execute(const MoveHome& command, Reply& reply) {
  auto row = find_by_id(command.queue);
  if (!row) return;
  QueueOptions& options = row->config.options;
  if (options.durability != Durability::memory || options.home != command.from.value) return;
  options.home = command.to.value;
  row->confirmed = ++row->config.version;
  save_queue(*row);
  reply.config = row->config;
  reply.to_configure.push_back({std::move(row->config), false});
}

/// Frees the name at once, and keeps telling the queue's shard until it confirms (S7, S11).
template <Tables T>
void CatalogEngine<T>::execute(const DeleteQueue& command, Reply& reply) {
  auto row = find_by_id(command.queue);  // it may be a topic
  if (!row || row->config.name != command.name) row = find_queue(command.name, command.queue, reply);
  if (!row) return;
  QueueConfig& config = row->config;
  if (const auto source = command.force ? std::nullopt : first_source(config.id, QueueId{0})) {
    const auto user = find_by_id(*source);
    return detail::fail(reply,
                        {errc::in_use, "queue " + in_quotes(config.name) + " is the dead-letter queue of " +
                                           in_quotes(user.value_or(CatalogQueueRow{}).config.name) +
                                           "; update that queue first, or delete with `force`"});
  }
  // A deletion by name is applied at most once (S57), so a retry could not finish it.
  const bool is_sliced = header_.rules().slices_deletions() && command.queue != QueueId();
  if (!unlink_sources(config.id, is_sliced ? limits::deletion_slice : ~std::size_t{0}, reply)) {
    reply.config = config;
    reply.set_must_repeat();
    return;
  }
  end_subscriptions(config, reply);
  if (config.dead_letter.value != 0) unlink(config.id, config.dead_letter);
  tables_->template erase<CatalogQueueRow>(TextKey{config.name});
  tables_->template erase<CatalogIdRow>(QueueKey{config.id});
  ++config.version;
  tables_->template insert<CatalogRemovedRow>(QueueKey{config.id}, CatalogRemovedRow{config});
  CatalogCountersRow totals = counters_.load();
  --totals.queue_count;
  counters_.save(totals);
  reply.config = config;
  reply.to_configure.push_back({config, true});
}

template <Tables T>
void CatalogEngine<T>::execute(const Configured& command, Reply&) {
  if (auto row = find_by_id(command.queue)) {
    if (command.version <= row->confirmed) return;
    row->confirmed = std::min(command.version, row->config.version);
    return save_queue(*row);
  }
  const QueueKey key{command.queue};
  const auto removed = tables_->template find<CatalogRemovedRow>(key);
  if (!removed || command.version < removed->config.version) return;
  tables_->template erase<CatalogRemovedRow>(key);
  count_parts(shards(), removed->config.shards, false);
}

/// After a restore, moves new queue ids beyond those that the original may have assigned (S58).
template <Tables T>
void CatalogEngine<T>::execute(const NewEpoch& command, Reply&) {
  CatalogCountersRow totals = counters_.load();
  if (command.number_floor <= totals.next_queue.value) return;
  totals.next_queue = QueueId(command.number_floor);
  counters_.save(totals);
}

/// Returns the live queue with this name, which must have the id `queue` unless that is 0. Otherwise sets the
/// error in `reply`.
template <Tables T>
std::optional<CatalogQueueRow> CatalogEngine<T>::find_queue(std::string_view name, QueueId queue,
                                                            Reply& reply) const {
  auto row = tables_->template find<CatalogQueueRow>(TextKey{std::string(name)});
  if (row && (queue.value == 0 || row->config.id == queue)) {
    if (!row->config.topic.is_topic) return row;
    detail::fail(reply, wrong_kind(errc::queue_not_found, name, true));
    return std::nullopt;
  }
  reply.code = queue.value == 0 ? errc::queue_not_found : errc::queue_deleted;
  return std::nullopt;
}

/// Assigns the id. A spread queue without a family starts one.
template <Tables T>
CatalogQueueRow CatalogEngine<T>::insert_queue(QueueConfig config) {
  CatalogCountersRow totals = counters_.load();
  const bool has_shards = !config.shards.empty();
  config.id = take_queue_id(totals.next_queue, has_shards);
  if (has_shards && config.family == QueueId()) config.family = config.id;
  config.options.placement = has_shards ? QueuePlacement::spread : QueuePlacement::unset;
  config.options.beside.clear();
  CatalogQueueRow row;
  row.config = std::move(config);
  row.created = header_.stamps.wall;
  tables_->template insert<CatalogQueueRow>(TextKey{row.config.name}, row);
  tables_->template insert<CatalogIdRow>(QueueKey{row.config.id}, CatalogIdRow{row.config.name});
  ++totals.queue_count;
  counters_.save(totals);
  return row;
}

template <Tables T>
void CatalogEngine<T>::save_queue(const CatalogQueueRow& row) {
  tables_->template update<CatalogQueueRow>(TextKey{row.config.name}, row);
}

template <Tables T>
std::optional<CatalogQueueRow> CatalogEngine<T>::find_by_id(QueueId queue) const {
  const auto name = tables_->template find<CatalogIdRow>(QueueKey{queue});
  if (!name) return std::nullopt;
  auto row = tables_->template find<CatalogQueueRow>(TextKey{name->name});
  if (!row)
    throw TablesFailure{Error(errc::corrupt, "the catalog has an id but no entry for queue " + name->name)};
  return row;
}

/// Replies with the queue's configuration, and passes it to its shard unless that has confirmed it.
template <Tables T>
void CatalogEngine<T>::reply_with(const CatalogQueueRow& row, Reply& reply) {
  reply.config = row.config;
  if (row.confirmed < row.config.version) reply.to_configure.push_back({row.config, false});
}

template <Tables T>
std::optional<QueueConfig> CatalogEngine<T>::find(std::string_view name) const {
  auto row = tables_->template find<CatalogQueueRow>(TextKey{std::string(name)});
  if (!row) return std::nullopt;
  return std::move(row->config);
}

template <Tables T>
WallTime CatalogEngine<T>::created(std::string_view name) const {
  const auto row = tables_->template find<CatalogQueueRow>(TextKey{std::string(name)});
  return row ? row->created : WallTime{};
}

template <Tables T>
std::optional<QueueConfig> CatalogEngine<T>::find(QueueId queue) const {
  const auto name = tables_->template find<CatalogIdRow>(QueueKey{queue});
  return name ? find(name->name) : std::nullopt;
}

template <Tables T>
std::vector<QueueConfig> CatalogEngine<T>::list(std::string_view prefix, std::string_view after,
                                                std::size_t max) const {
  std::vector<QueueConfig> out;
  const TextKey end{std::string(prefix) + '\x7f'};  // greater than every name of this prefix
  TextKey from{std::string(prefix)};
  if (after >= prefix) from.text = std::string(after) + '\0';
  while (out.size() < max && from < end) {
    auto found = tables_->template first<CatalogQueueRow>(from, end);
    if (!found) break;
    from.text = found->key.text + '\0';
    out.push_back(std::move(found->row.config));
  }
  return out;
}

template <Tables T>
std::vector<Configure> CatalogEngine<T>::unconfirmed() const {
  std::vector<Configure> out;
  const TextKey last{"\x7f"};
  TextKey name;
  while (auto found = tables_->template first<CatalogQueueRow>(name, last)) {
    name.text = found->key.text + '\0';
    if (found->row.confirmed < found->row.config.version)
      out.push_back({std::move(found->row.config), false});
  }
  for (Configure& deletion : deletions_after({}, ~std::size_t{0})) out.push_back(std::move(deletion));
  return out;
}

template <Tables T>
bool CatalogEngine<T>::is_unconfirmed(std::string_view name) const {
  const auto row = tables_->template find<CatalogQueueRow>(TextKey{std::string(name)});
  return row && row->confirmed < row->config.version;
}

template <Tables T>
std::vector<Configure> CatalogEngine<T>::deletions_after(QueueId after, std::size_t max) const {
  std::vector<Configure> out;
  const QueueKey end{QueueId{~std::uint64_t{0}}};
  while (out.size() < max) {
    auto found = tables_->template first<CatalogRemovedRow>(QueueKey{QueueId{after.value + 1}}, end);
    if (!found) break;
    after = found->key.queue;
    out.push_back({std::move(found->row.config), true});
  }
  return out;
}

template <Tables T>
void CatalogEngine<T>::execute(const ChangeMembers& command, Reply& reply) {
  const std::vector<MemberInfo> before = members();
  std::vector<MemberInfo> now = before;
  if (Error error = apply_change(command, now); error.code != errc::ok)
    return detail::fail(reply, std::move(error));
  const auto row_in = [](const std::vector<MemberInfo>& in, const std::string& address) -> const MemberRow* {
    const auto found = std::ranges::find(in, address, &MemberInfo::address);
    return found == in.end() ? nullptr : &found->row;
  };
  for (const MemberInfo& member : before) {
    if (row_in(now, member.address) == nullptr) tables_->template erase<MemberRow>(TextKey{member.address});
  }
  for (const MemberInfo& member : now) {
    const MemberRow* const had = row_in(before, member.address);
    if (had == nullptr || *had != member.row)
      detail::write_row<MemberRow>(*tables_, had != nullptr, TextKey{member.address}, member.row);
  }
  effects_->members = true;
}

template <Tables T>
std::vector<MemberInfo> CatalogEngine<T>::members() const {
  std::vector<MemberInfo> out;
  const TextKey end{"\x7f"};
  TextKey from;
  while (auto found = tables_->template first<MemberRow>(from, end)) {
    from.text = found->key.text + '\0';
    out.push_back({std::move(found->key.text), found->row});
  }
  return out;
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
