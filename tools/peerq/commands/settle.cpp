// Commands that change single messages: delete, fail, nack, release, reject and extend by receipt; kick,
// retry-now and cancel by id.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <future>
#include <span>

#include "peerq/consumer.hpp"
#include "peerq/detail/enum_words.hpp"
#include "tools/peerq/commands/command_set.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/input/options.hpp"

namespace peerq::tool {

namespace {

struct SettleArguments {
  /// Receipts or message ids.
  std::vector<std::string> items;
  std::int64_t time_ms = -1;
  std::string reason;
  bool all = false;
  bool running = false;
  std::optional<std::string> unique_key;
  std::string group;
};

/// How a command reports its work. `already` counts the messages for which there was nothing left to do.
struct SettleWords {
  const char* done;
  const char* already = "";
};

/// True if the message was changed, false if there was nothing left to do.
using SettleAction = std::function<Result<bool>(const std::string&)>;
/// The same for each item of a batch.
using SettleBatchAction = std::function<std::vector<Result<bool>>(std::span<const std::string>)>;

bool concerns_one_message(errc code) {
  return code == errc::invalid_receipt || code == errc::stale_receipt || code == errc::lease_expired ||
         code == errc::lease_held || code == errc::message_not_found;
}

/// Like rm(1), it continues after a bad argument and fails at the end.
void settle_batches(const Common& common, std::span<const std::string> items, std::size_t batch_size,
                    SettleWords words, const SettleBatchAction& action, const Json& more = Json::object()) {
  std::size_t done = 0;
  std::size_t already = 0;
  std::vector<std::size_t> failed;
  Error error;
  bool must_stop = false;
  for (std::size_t position = 0; position < items.size() && !must_stop;) {
    if (position != 0) show_progress(fmt::format("{} {} of {}", words.done, done, items.size()));
    const auto batch = items.subspan(position, std::min(batch_size, items.size() - position));
    const auto changes = action(batch);
    // A server refuses a whole call for one forged receipt, and does not say which.
    if (changes.size() < batch.size() && concerns_one_message(changes.front().error().code)) {
      batch_size = 1;
      continue;
    }
    for (const auto& changed : changes) {
      ++position;
      if (changed) {
        ++(*changed ? done : already);
      } else if (!must_stop) {
        must_stop = !concerns_one_message(changed.error().code);
        if (failed.empty() || must_stop) error = changed.error();
        failed.push_back(position);
      }
    }
  }
  end_progress();
  std::string text = fmt::format("{} {}", words.done, done);
  Json json{{words.done, done}};
  if (already != 0) {
    text += fmt::format(", {} already {}", already, words.already);
    json[std::string("already_") + words.already] = already;
  }
  if (failed.empty()) {
    json.update(more);
    say(common, text, json);
    return;
  }
  if (items.size() > 1) {
    error.detail = fmt::format("{} of {} failed (position {}), {}: {}", items.size() - done - already,
                               items.size(), fmt::join(failed, ", "), text, cause_of_error(error));
  }
  throw Failure{std::move(error)};
}

void settle_each(const Common& common, const std::vector<std::string>& items, SettleWords words,
                 const SettleAction& action) {
  settle_batches(common, items, 1, words,
                 [&](std::span<const std::string> one) { return std::vector{action(one.front())}; });
}

/// Calls `start` with a completion handler, and waits for the results. If the whole call fails, that is the
/// only result.
template <class Item, class Start>
std::vector<Result<Item>> await_batch(Start start) {
  std::promise<Result<std::vector<Result<Item>>>> promise;
  auto future = promise.get_future();
  start([answer = std::move(promise)](Result<std::vector<Result<Item>>> results) mutable {
    answer.set_value(std::move(results));
  });
  auto results = future.get();
  if (!results) return {results.error()};
  return std::move(*results);
}

Result<bool> was_changed(const Result<Deleted>& result) {
  if (!result) return result.error();
  return !result->already_gone;
}

Result<bool> was_changed(const Result<Returned>& result) {
  if (!result) return result.error();
  return !result->already_returned;
}

void delete_by_receipt(const Common& common, const Queue& queue, const SettleArguments& wanted) {
  const auto erase = [&](std::span<const std::string> receipts) {
    const auto start = [&](auto answer) { queue.erase_receipts_async(receipts, std::move(answer)); };
    std::vector<Result<bool>> changes;
    for (const auto& deleted : await_batch<Deleted>(start)) changes.push_back(was_changed(deleted));
    return changes;
  };
  settle_batches(common, wanted.items, limits::batch_max, {"deleted", "gone"}, erase);
}

void fail_by_receipt(const Common& common, const Queue& queue, const SettleArguments& wanted) {
  settle_each(common, wanted.items, {"nacked", "returned"}, [&](const std::string& receipt) {
    return was_changed(return_failed_job(queue, receipt, wanted.reason));
  });
}

void nack_by_receipt(const Common& common, const Queue& queue, const SettleArguments& wanted) {
  NackOptions options{.reason = wanted.reason};
  if (wanted.time_ms >= 0) options.delay = Milliseconds(wanted.time_ms);
  settle_each(common, wanted.items, {"nacked", "returned"},
              [&](const std::string& receipt) { return was_changed(queue.nack(receipt, options)); });
}

void release_by_receipt(const Common& common, const Queue& queue, const SettleArguments& wanted) {
  const Milliseconds delay(wanted.time_ms < 0 ? 0 : wanted.time_ms);
  settle_each(common, wanted.items, {"released", "returned"},
              [&](const std::string& receipt) { return was_changed(queue.release_in(receipt, delay)); });
}

void reject_by_receipt(const Common& common, const Queue& queue, const SettleArguments& wanted) {
  settle_each(common, wanted.items, {"rejected", "gone"},
              [&](const std::string& receipt) { return was_changed(queue.reject(receipt, wanted.reason)); });
}

void extend_by_receipt(const Common& common, const Queue& queue, const SettleArguments& wanted) {
  std::int64_t shortest_ms = wanted.time_ms;
  Json granted{{"granted_ms", shortest_ms}};
  const auto note = [&](const Result<Extended>& extended) -> Result<bool> {
    if (!extended) return extended.error();
    granted["granted_ms"] = shortest_ms = std::min<std::int64_t>(shortest_ms, extended->granted.count());
    return true;
  };
  const auto extend = [&](std::span<const std::string> receipts) {
    std::vector<Extension> extensions;
    for (const std::string& receipt : receipts) extensions.push_back({receipt, Milliseconds(wanted.time_ms)});
    const auto start = [&](auto answer) { queue.extend_receipts_async(extensions, std::move(answer)); };
    std::vector<Result<bool>> changes;
    for (const auto& extended : await_batch<Extended>(start)) changes.push_back(note(extended));
    return changes;
  };
  settle_batches(common, wanted.items, limits::batch_max, {"extended"}, extend, granted);
  if (shortest_ms < wanted.time_ms && !common.json) {
    warn(common, fmt::format("the queue's --max-lease-time allowed only {}",
                             duration_text(Milliseconds(shortest_ms))));
  }
}

Error message_is_absent(const Queue& queue, const std::string& id) {
  return {errc::message_not_found, fmt::format("queue {} has no message {}", queue.name(), id)};
}

/// Refuses a malformed id before anything is changed.
void check_message_ids(const std::vector<std::string>& ids) {
  for (const std::string& id : ids) (void)need(parse_message_id(id));
}

void cancel_holder(const Common& common, const Queue& queue, const SettleArguments& wanted) {
  settle_each(common, {*wanted.unique_key}, {"cancelled"}, [&](const std::string& key) -> Result<bool> {
    const auto cancelled = queue.cancel_by_key(key, wanted.group);
    if (!cancelled || !cancelled->already_gone) return was_changed(cancelled);
    return Error(errc::message_not_found, fmt::format("no waiting message of queue {} holds the key {}",
                                                      queue.name(), printable(key)));
  });
}

void cancel_messages(const Common& common, const Queue& queue, const SettleArguments& wanted) {
  if (wanted.unique_key.has_value() != wanted.items.empty())
    refuse_usage("give either the ids of messages or --unique-key");
  if (wanted.unique_key) return cancel_holder(common, queue, wanted);
  check_message_ids(wanted.items);
  const auto describe = [&](const std::string& id, const Result<Deleted>& cancelled) -> Result<bool> {
    if (cancelled.error() == errc::lease_held)
      return Error(errc::lease_held, fmt::format("message {} is in flight; --running removes it anyway", id));
    if (cancelled && cancelled->already_gone) return message_is_absent(queue, id);
    return was_changed(cancelled);
  };
  if (wanted.running) {
    return settle_each(common, wanted.items, {"cancelled"}, [&](const std::string& id) {
      return describe(id, queue.cancel_running(*parse_message_id(id)));
    });
  }
  const auto cancel = [&](std::span<const std::string> texts) -> std::vector<Result<bool>> {
    std::vector<MessageId> ids;
    for (const std::string& text : texts) ids.push_back(*parse_message_id(text));
    const auto results = queue.cancel(ids);
    if (!results) return {results.error()};
    std::vector<Result<bool>> changes;
    for (std::size_t i = 0; i < texts.size(); ++i) changes.push_back(describe(texts[i], (*results)[i]));
    return changes;
  };
  settle_batches(common, wanted.items, limits::batch_max, {"cancelled"}, cancel);
}

/// Stops at the number that was parked at the start, so that a consumer that keeps failing cannot keep the
/// command running.
void kick_all_parked(const Common& common, const Queue& queue) {
  const auto statistics = queue.statistics();
  const std::uint64_t limit = statistics ? statistics->parked : UINT64_MAX;
  std::uint64_t kicked = 0;
  for (std::uint64_t step = 1; step != 0 && kicked < limit; kicked += step) {
    if (kicked != 0) show_progress(fmt::format("kicked {}", kicked));
    step = need(queue.kick_all(static_cast<std::uint32_t>(std::min(limit - kicked, limits::page_max))));
  }
  end_progress();
  const std::uint64_t groups = statistics ? statistics->parked_groups : 0;
  if (groups == 0) return say(common, fmt::format("kicked {}", kicked), {{"kicked", kicked}});
  say(common, fmt::format("kicked {}", kicked), {{"kicked", kicked}, {"parked_groups", groups}});
  warn(common, fmt::format("queue {0} has {1}, which kick leaves parked: see `peerq group list {0}` and "
                           "`peerq group unpark {0} --failed` or `--all`",
                           queue.name(), count_with_noun(groups, "parked group")));
}

void kick_by_id(const Common& common, const Queue& queue, const SettleArguments& wanted) {
  if (wanted.all == !wanted.items.empty()) refuse_usage("give either the ids of parked messages or --all");
  if (wanted.all) return kick_all_parked(common, queue);
  check_message_ids(wanted.items);
  settle_each(common, wanted.items, {"kicked"}, [&](const std::string& text) -> Result<bool> {
    const MessageId id = *parse_message_id(text);
    const auto kicked = queue.kick({&id, 1});
    if (!kicked) return kicked.error();
    if (*kicked == 1) return true;
    const auto message = queue.explain(id);
    if (message.error() == errc::message_not_found) return message_is_absent(queue, text);
    std::string state = message ? fmt::format("; its state is {}", detail::enum_word(message->status)) : "";
    if (message && std::ranges::contains(message->holds, HoldKind::group_parked, &Hold::kind))
      state = fmt::format(", but its group {} is: see `peerq group unpark`", printable(message->group_id));
    return Error(errc::message_not_found, fmt::format("message {} is not parked{}", text, state));
  });
}

void retry_by_id(const Common& common, const Queue& queue, const SettleArguments& wanted) {
  if (wanted.all == !wanted.items.empty()) refuse_usage("give either the ids of messages or --all");
  if (wanted.all) {
    const std::uint64_t retried = need(queue.retry_all_now());
    return say(common, fmt::format("retried {}", retried), {{"retried", retried}});
  }
  check_message_ids(wanted.items);
  settle_each(common, wanted.items, {"retried"}, [&](const std::string& text) -> Result<bool> {
    const MessageId id = *parse_message_id(text);
    const auto retried = queue.retry_now({&id, 1});
    if (!retried) return retried.error();
    if (*retried == 1) return true;
    if (queue.get(id).error() == errc::message_not_found) return message_is_absent(queue, text);
    return Error(errc::message_not_found,
                 fmt::format("message {} has no retry delay; peerq explain says what it waits for", text));
  });
}

void add_receipt_commands(const CommandSet<SettleArguments>& add) {
  const auto& wanted = add.wanted;
  const auto with_receipts = [&](CLI::App* command) {
    command->add_option("receipt", wanted->items, "Receipts, as `receive --keep` and `explain` print them")
        ->default_str("")
        ->required();
    return command;
  };

  auto* command = with_receipts(add("delete", "Delete (acknowledge) received messages", delete_by_receipt));
  examples(command->alias("ack"), {"peerq delete orders RECEIPT"});

  command = with_receipts(add("fail", "Return the messages of failed jobs, with a delay that grows each time",
                              fail_by_receipt, {.warnings = LibraryWarnings::shown}));
  command->add_option("--reason", wanted->reason,
                      "Error text to store with the messages if the disk has room");
  examples(command, {"peerq fail orders RECEIPT --reason 'the script ended with status 1'"});

  command = with_receipts(add("nack", "Return received messages for a retry; counts as a failed attempt",
                              nack_by_receipt, {.warnings = LibraryWarnings::shown}));
  take_time(command->add_option("--delay", wanted->time_ms,
                                "Retry after this time (default: the queue's retry policy)"));
  command->add_option("--reason", wanted->reason, "Error text to store with the messages");
  examples(command, {"peerq nack orders RECEIPT --delay 5m --reason 'database is down'"});

  command = with_receipts(
      add("release", "Return received messages; does not count as an attempt", release_by_receipt));
  take_time(command->add_option("--delay", wanted->time_ms,
                                "Deliver them again after this time (default: at once)"));
  examples(command, {"peerq release orders RECEIPT", "peerq release orders RECEIPT --delay 30s"});

  command = with_receipts(add("reject",
                              "Dead-letter received messages, or park them if there is no dead-letter queue",
                              reject_by_receipt));
  command->add_option("--reason", wanted->reason, "Error text to store with the messages");
  examples(command, {"peerq reject orders RECEIPT --reason 'unknown customer'"});

  command = with_receipts(
      add("extend", "Keep received messages hidden from other consumers for longer", extend_by_receipt));
  take_time(
      command->add_option("--for,--visibility-timeout", wanted->time_ms, "The leases end this long from now"))
      ->required();
  examples(command, {"peerq extend orders RECEIPT --for 10m"});
}

void add_message_id_commands(const CommandSet<SettleArguments>& add) {
  const auto& wanted = add.wanted;
  auto* command = add("kick", "Make parked messages ready again, with a receive count of zero", kick_by_id);
  command->add_option("id", wanted->items, "Ids of the messages")->default_str("");
  command->add_flag("--all", wanted->all, "Kick all parked messages of the queue");
  examples(command, {"peerq kick orders ID", "peerq kick orders --all"});

  command = add("retry-now", "End the retry delays of failed jobs; they keep their attempts", retry_by_id);
  command->add_option("id", wanted->items, "Ids of the messages")->default_str("");
  command->add_flag("--all", wanted->all, "End all retry delays of the queue; delays that a sender set stay");
  examples(command, {"peerq retry-now orders ID", "peerq retry-now orders --all"});

  command = add("cancel", "Remove messages that are ready, delayed or parked", cancel_messages);
  command->add_option("id", wanted->items, "Ids of the messages")->default_str("");
  command->add_flag("--running", wanted->running,
                    "Also remove messages in flight; a consumer finds out when it next extends its lease");
  command->add_option("--unique-key", wanted->unique_key, "Remove the waiting message that holds this key")
      ->excludes("--running");
  command->add_option("--group", wanted->group, "Its group, if the queue's deduplication scope is group")
      ->needs("--unique-key");
  examples(command, {"peerq cancel orders ID", "peerq cancel orders ID --running",
                     "peerq cancel index --unique-key page-7"});
}

}  // namespace

void add_settle_commands(CLI::App& app, const Common& common) {
  const CommandSet<SettleArguments> add{app, common};
  add_receipt_commands(add);
  add_message_id_commands(add);
}

}  // namespace peerq::tool
