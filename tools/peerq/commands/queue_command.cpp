#include "tools/peerq/commands/queue_command.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <filesystem>
#include <iostream>
#include <thread>

#include "peerq/backup.hpp"
#include "peerq/base/encoding.hpp"

namespace peerq::tool {

CLI::App* add_queue_command(CLI::App& parent, const char* name, const char* description, const Common& common,
                            std::function<void(Reached&, const Queue&)> action, const QueueOpening& how) {
  auto* command = parent.add_subcommand(name, description);
  auto target = std::make_shared<std::string>();
  command->add_option("queue", *target, "Name of the queue")->required();
  return command->callback([target, &common, action = std::move(action), how] {
    Reached service = reach(common, how.warnings);
    const Queue queue = need(service.open_queue(*target, {.stale_ok = how.stale != nullptr && *how.stale}));
    if (how.stores) service.check_outlasts_command(queue.name());
    action(service, queue);
  });
}

void create_directory_if_new(const Common& common) {
  namespace fs = std::filesystem;
  const fs::path directory = common.directory;
  const auto is_unused = [&directory] {
    std::error_code error;
    fs::directory_iterator entries(directory, error);
    // The root of a new ext4 volume has this folder.
    if (entries != end(entries) && entries->path().filename() == "lost+found") entries.increment(error);
    return !error && entries == end(entries);
  };
  // Another process may be creating it. Its first file is the lock.
  const auto is_new = [&directory, &is_unused] {
    std::error_code error;
    return !fs::exists(directory, error) || is_unused() ||
           (fs::exists(directory / "LOCK", error) && !has_data_directory(directory.string()));
  };
  const auto deadline = std::chrono::steady_clock::now() + common.timeout.value_or(limits::timeout_default);
  while (!directory.empty() && is_new()) {
    auto node = Node::open({.data_dir = common.directory, .observer = std::make_shared<Observer>()});
    if (node.error() != errc::data_dir_locked || std::chrono::steady_clock::now() >= deadline)
      return need(need(std::move(node)).close());
    std::this_thread::sleep_for(Milliseconds(20));
  }
}

std::string count_with_noun(std::uint64_t count, std::string_view noun) {
  return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

void hint_on_terminal(const Common& common, std::string_view text) {
  if (!common.json && ::isatty(STDOUT_FILENO) == 1) std::cerr << printable(text) << '\n';
}

void warn_of_parked_groups(const Common& common, const Queue& queue) {
  const auto counters = queue.statistics();
  if (!counters || counters->parked_groups == 0) return;
  warn(common, fmt::format("queue {0} has {1}: see `peerq group list {0}`", queue.name(),
                           count_with_noun(counters->parked_groups, "parked group")));
}

std::string cause_of_error(const Error& error) {
  return error.detail.empty() ? std::string(peerq::text_of(error.code)) : error.detail;
}

void put_bytes(Json& to, const std::string& name, std::string_view bytes) {
  if (detail::is_utf8(bytes))
    to[name] = bytes;
  else
    to[name + "_hex"] = detail::to_hex(bytes);
}

void put_attributes(Json& to, const Attributes& attributes) {
  if (const auto subject = attributes.find(subject_attribute); subject != attributes.end())
    put_bytes(to, "subject", subject->second);
  for (const auto& [key, value] : attributes) {
    if (detail::is_utf8(value))
      to["attributes"][key] = value;
    else
      to["attributes_hex"][key] = detail::to_hex(value);
  }
}

void put_time_point(Json& to, const std::string& name, std::chrono::system_clock::time_point time) {
  to[name] = text_of(time);
  to[name + "_ms"] = std::chrono::duration_cast<Milliseconds>(time.time_since_epoch()).count();
}

void put_failures(Json& to, const peerq::Failure& failure) {
  for (const PastFailure& past : failure.history) {
    Json one;
    put_time_point(one, "at", past.at);
    one["queue"] = past.queue;
    one["cause"] = name_of(past.cause);
    one["error"] = past.error;
    one["attempts"] = past.attempts;
    to["failures"].push_back(std::move(one));
  }
}

}  // namespace peerq::tool
