// peerq export.

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <set>

#include "peerq/base/queue_option_table.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/commands/topics.hpp"
#include "tools/peerq/export/format.hpp"
#include "tools/peerq/input/files.hpp"
#include "tools/peerq/input/options.hpp"

namespace peerq::tool {

namespace {

/// Standard output, or a file that is removed again unless `finish` succeeds.
class ExportOutput {
 public:
  explicit ExportOutput(std::string path) : name_(std::move(path)) {
    if (name_ == "-") {
      name_ = "standard output";
      return;
    }
    std::error_code unused;
    const bool special = std::filesystem::is_other(name_, unused);  // a pipe or a device
    file_ = ::open(name_.c_str(), O_WRONLY | O_CLOEXEC | (special ? 0 : O_CREAT | O_EXCL), 0600);
    if (file_ < 0 && errno == EEXIST) refuse_usage(name_ + " already exists; name a new file");
    if (file_ < 0) refuse_usage(fmt::format("cannot create {}: {}", name_, std::strerror(errno)));
    unfinished_file_ = !special;
    is_terminal_ = ::isatty(file_) == 1;
  }
  ExportOutput(const ExportOutput&) = delete;
  ExportOutput& operator=(const ExportOutput&) = delete;
  ~ExportOutput() {
    if (file_ != STDOUT_FILENO) ::close(file_);
    if (unfinished_file_) ::unlink(name_.c_str());
  }

  void write(const Json& line) {
    constexpr std::size_t buffer_size = 256 * 1024;
    buffer_ += is_terminal_ ? json_text(line) : line.dump();
    buffer_ += '\n';
    if (buffer_.size() >= buffer_size) flush();
  }

  /// The user may delete the queues next, so a file is on disk when this returns.
  void finish() {
    flush();
    if (::fsync(file_) != 0 && errno != EINVAL && errno != EROFS) fail();
    // Best effort: a directory may allow writing but not reading.
    if (unfinished_file_) sync_path(std::filesystem::absolute(name_).parent_path());
    unfinished_file_ = false;
  }

  bool is_terminal() const { return is_terminal_; }

 private:
  void flush() {
    if (write_all(file_, buffer_) != 0) fail();
    buffer_.clear();
  }

  [[noreturn]] void fail() const {
    const errc code = errno == ENOSPC || errno == EDQUOT ? errc::storage_full : errc::cancelled;
    fail_with(code, fmt::format("cannot write to {}: {}", name_, std::strerror(errno)));
  }

  std::string name_;
  int file_ = STDOUT_FILENO;
  bool unfinished_file_ = false;
  bool is_terminal_ = ::isatty(STDOUT_FILENO) == 1;
  std::string buffer_;
};

using QueuesByName = std::map<std::string, QueueDescription>;

/// The topics among `names`, or all if there are no names.
std::vector<TopicDescription> topics_to_export(QueueService& service, const std::vector<std::string>& names) {
  std::vector<TopicDescription> topics = all_listed(service, &QueueService::list_topics);
  std::erase_if(topics, [&names](const TopicDescription& topic) {
    return !names.empty() && !std::ranges::contains(names, topic.name);
  });
  return topics;
}

/// `names`, with the subscribers of each topic in its place.
std::set<std::string> named_queues(const std::vector<std::string>& names,
                                   const std::vector<TopicDescription>& topics) {
  std::set<std::string> queues(names.begin(), names.end());
  for (const TopicDescription& topic : topics) {
    if (queues.erase(topic.name) == 0) continue;
    for (const Subscription& subscription : topic.subscriptions) queues.insert(subscription.queue);
  }
  return queues;
}

/// The named queues, or all but the reply queues of sessions, which cannot be created elsewhere.
QueuesByName queues_to_export(QueueService& service, const std::vector<std::string>& names,
                              const std::vector<TopicDescription>& topics) {
  QueuesByName out;
  for (const std::string& name : named_queues(names, topics)) {
    const Queue queue = need(service.open_queue(name));
    out[name] = {name, need(queue.options()), need(queue.statistics()).paused};
    if (out[name].options.placement != QueuePlacement::spread) continue;
    for (const QueueDescription& listed : need(service.list_queues({.prefix = name, .max_queues = 1})))
      out[name].family = listed.family;
  }
  if (!names.empty()) return out;
  need(for_each_queue(service, {}, [&out](const QueueDescription& queue) {
    if (!queue.name.starts_with("_sys.")) out[queue.name] = queue;
  }));
  return out;
}

/// Moves a queue from `rest` to `order`, after those that it names.
void order_for_creation(const std::string& name, QueuesByName& rest, std::vector<QueueDescription>& order) {
  auto queue = rest.extract(name);
  if (queue.empty()) return;
  for (const std::string& other : detail::queues_named_by(queue.mapped().options))
    order_for_creation(other, rest, order);
  order.push_back(std::move(queue.mapped()));
}

/// Whether this is a spread queue that has several partitions but must be on one shard. Only
/// `spread_by_default` or `beside` can spread it; asking for that is refused.
bool is_unsplittable(const QueueDescription& queue) {
  const QueueOptions& options = queue.options;
  return queue.family != 0 && options.type == QueueType::fifo && options.partitions > 1 &&
         options.deduplication_scope == DeduplicationScope::queue;
}

/// Unsplittable queues come first, because the first queue of a family decides on how many shards it is.
std::vector<QueueDescription> in_creation_order(QueuesByName rest) {
  std::vector<std::string> unsplittable;
  for (const auto& [name, queue] : rest) {
    if (is_unsplittable(queue)) unsplittable.push_back(name);
  }
  std::vector<QueueDescription> order;
  for (const std::string& name : unsplittable) order_for_creation(name, rest, order);
  while (!rest.empty()) order_for_creation(rest.begin()->first, rest, order);
  return order;
}

/// Sets `placement` and `beside` so that creating the queues in this order places them as they are now.
void state_placement(std::vector<QueueDescription>& queues) {
  std::map<std::pair<std::uint64_t, std::uint32_t>, QueueDescription*> first_of_family;
  for (QueueDescription& queue : queues) {
    QueueOptions& options = queue.options;
    if (queue.family == 0) {
      if (options.durability == Durability::sync) options.placement = QueuePlacement::shared;
      continue;
    }
    const auto [entry, is_first] = first_of_family.try_emplace({queue.family, options.partitions}, &queue);
    QueueDescription& first = *entry->second;
    if (!is_first) options.beside = first.name;
    if (!is_first || is_unsplittable(queue)) options.placement = QueuePlacement::unset;
    // A dead-letter queue had to come first. Spread, it would take several shards and leave this queue out.
    if (is_unsplittable(queue) && !is_unsplittable(first)) first.options.placement = QueuePlacement::shared;
  }
}

/// Topics follow the messages, so that no publish reaches a queue while it is imported. A spread topic is
/// placed beside the first queue or topic of its family. Returns a text for each subscription that it leaves
/// out.
std::vector<std::string> write_topics(const std::vector<TopicDescription>& topics,
                                      const std::vector<QueueDescription>& queues, ExportOutput& output) {
  std::vector<std::string> omissions;
  std::map<std::pair<std::uint64_t, std::uint32_t>, std::string> first_of_family;
  std::set<std::string_view> exported_queues;
  for (const QueueDescription& queue : queues) {
    first_of_family.try_emplace({queue.family, queue.options.partitions}, queue.name);
    exported_queues.insert(queue.name);
  }
  for (const TopicDescription& topic : topics) {
    QueueOptions options = options_like(topic);
    const auto [first, is_first] = first_of_family.try_emplace({topic.family, topic.partitions}, topic.name);
    if (topic.family != 0 && !is_first) {
      options.placement = QueuePlacement::unset;
      options.beside = first->second;
    }
    output.write(export_line(ExportedTopic{topic.name, options}));
    for (const Subscription& subscription : topic.subscriptions) {
      if (exported_queues.contains(subscription.queue)) {
        output.write(
            export_line(ExportedSubscription{topic.name, subscription.queue, subscription.subjects}));
      } else {
        omissions.push_back(fmt::format("the export lacks queue {}, and so its subscription to topic {}",
                                        subscription.queue, topic.name));
      }
    }
  }
  return omissions;
}

class Exporter {
 public:
  explicit Exporter(ExportOutput& output) : output_(output), shows_progress_(!output.is_terminal()) {}

  void write_contents(const Queue& queue) {
    write_groups(queue, GroupState::paused);
    write_groups(queue, GroupState::parked);
    write_messages(queue);
    for (const ScheduleSummary& schedule : need(queue.schedules())) {
      const auto found = need(queue.get_schedule(schedule.name));
      if (found) output_.write(export_line(queue.name(), schedule, *found));  // or it has just been removed
    }
    moving_ += need(queue.statistics()).moving;
  }

  void check_complete(std::vector<std::string> omissions) const {
    if (moving_ != 0) {
      omissions.push_back(
          fmt::format("the export may lack {} in transfer between queues; repeat it when none is moving",
                      count_with_noun(moving_, "message")));
    }
    if (!omissions.empty())
      end_incomplete({errc::message_not_found, fmt::format("{}", fmt::join(omissions, "; "))});
  }

  std::uint64_t messages() const noexcept { return messages_; }

 private:
  void write_groups(const Queue& queue, GroupState state) {
    ListGroupsOptions options{.state = state, .max_groups = limits::page_max};
    for (;;) {
      const GroupPage page = need(queue.list_groups(options));
      for (const GroupSummary& group : page.groups) {
        // A group that is both paused and parked is in both lists.
        if (state == GroupState::paused || !group.paused) output_.write(export_line(queue.name(), group));
      }
      if (!page.next) return;
      options.after = *page.next;
    }
  }

  /// `list` limits a page only by its number of messages, which may have 16 MiB each. So this lists the
  /// sizes first, and then asks for as many bodies at a time as fit into `page_bytes_max`.
  void write_messages(const Queue& queue) {
    for (std::optional<std::uint64_t> after = 0; after;) {
      const ListPage sizes =
          need(queue.list({.after = *after, .max_messages = limits::page_max, .with_body = false}));
      if (sizes.messages.empty()) after = sizes.next;
      for (auto next = sizes.messages.begin(); next != sizes.messages.end() && after;) {
        std::size_t count = 0;
        for (std::uint64_t bytes = 0; next != sizes.messages.end() && bytes < limits::page_bytes_max; ++count)
          bytes += (next++)->size;
        const ListPage page = need(queue.list({.after = *after, .max_messages = count}));
        for (const MessageSummary& message : page.messages) output_.write(export_line(queue.name(), message));
        messages_ += page.messages.size();
        after = page.next;
        if (shows_progress_)
          show_progress(fmt::format("exported {} ({})", count_with_noun(messages_, "message"), queue.name()));
      }
    }
  }

  ExportOutput& output_;
  bool shows_progress_;
  std::uint64_t messages_ = 0;
  std::uint64_t moving_ = 0;
};

/// A dead-letter queue is exported only if it is named, even if a topic has selected its sources.
void warn_of_omitted_dead_letters(const Common& common, QueueService& service,
                                  const std::vector<QueueDescription>& queues) {
  std::set<std::string> omitted;
  for (const QueueDescription& queue : queues) omitted.insert(queue.options.dead_letter_queue);
  for (const QueueDescription& queue : queues) omitted.erase(queue.name);
  omitted.erase("");
  for (const std::string& name : omitted) {
    const auto queue = service.open_queue(name);
    if (!queue) continue;  // the user may lack the right
    const auto now = queue->statistics();
    const std::uint64_t count = now ? now->ready + now->delayed + now->in_flight + now->parked : 0;
    if (count == 0) continue;
    warn(common,
         fmt::format("the export lacks the dead-letter queue {0}, which has {1}; to include it, add {0} "
                     "to the names",
                     name, count_with_noun(count, "message")));
  }
}

void export_queues(const Common& common, const std::vector<std::string>& names, const std::string& path) {
  Reached service = reach(common);
  const std::vector<TopicDescription> topics = topics_to_export(service, names);
  std::vector<QueueDescription> queues = in_creation_order(queues_to_export(service, names, topics));
  // Without a stated placement, the default of the importing cluster applies.
  if (!topics.empty() || std::ranges::any_of(queues, &QueueDescription::family)) state_placement(queues);

  ExportOutput output(path);
  output.write(export_header());
  for (const QueueDescription& queue : queues) output.write(export_line(queue));
  Exporter exporter(output);
  // Sources come first, so that a message that is dead-lettered meanwhile is seen twice rather than never.
  for (auto queue = queues.rbegin(); queue != queues.rend(); ++queue)
    exporter.write_contents(need(service.open_queue(queue->name)));
  const std::vector<std::string> omissions = write_topics(topics, queues, output);
  output.write(export_end(queues.size(), exporter.messages()));
  output.finish();

  end_progress();
  warn_of_omitted_dead_letters(common, service, queues);
  if (path == "-" || path == "/dev/stdout") return exporter.check_complete(omissions);
  std::string defined = count_with_noun(queues.size(), "queue");
  Json json{{"file", path}, {"queues", queues.size()}, {"messages", exporter.messages()}};
  if (!topics.empty()) {
    defined += ", " + count_with_noun(topics.size(), "topic");
    json["topics"] = topics.size();
  }
  say(common,
      fmt::format("exported {} and {} to {}", defined, count_with_noun(exporter.messages(), "message"), path),
      json);
  exporter.check_complete(omissions);
}

}  // namespace

void add_export(CLI::App& app, const Common& common) {
  auto* command = app.add_subcommand("export", "Write queues, their messages and topics as JSON Lines");
  auto names = std::make_shared<std::vector<std::string>>();
  auto path = std::make_shared<std::string>("-");
  command
      ->add_option("queue", *names,
                   "Queues to export, or topics with their subscribers; all if none is named")
      ->default_str("");
  add_text(*command, "-o,--output", *path, "FILE", "Write to this new file instead of standard output")
      ->default_str("");
  examples(command, {"peerq export --output queues.jsonl", "peerq --dir orders.peerq export orders"});
  command->callback([names, path, &common] { export_queues(common, *names, *path); });
}

}  // namespace peerq::tool
