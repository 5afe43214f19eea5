#include "api/admin/pending_declarations.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

#include "api/calls.hpp"
#include "call/retries.hpp"
#include "call/tasks.hpp"
#include "os/cancellation.hpp"

namespace peerq::detail {
namespace {

/// The pause after a failed attempt doubles. Its bound is short, because a peer is not ready meanwhile.
constexpr Milliseconds redeclaration_pause_min{100};
constexpr Milliseconds redeclaration_pause_max{2'000};
constexpr Milliseconds redeclaration_poll_interval{10};

/// The subject of a line in the log, and the name of the declaration in that line.
std::pair<std::string, std::string> log_words_of(const PendingDeclaration& declaration) {
  if (declaration.topic.empty()) return {"queue " + declaration.queue, "declaration"};
  if (declaration.queue.empty()) return {"topic " + declaration.topic, "declaration"};
  return {"topic " + declaration.topic, "subscription of " + declaration.queue};
}

}  // namespace

/// Looks up the topic and the queue, and then executes the planned command.
class PendingDeclarations::Attempt final : public std::enable_shared_from_this<Attempt> {
 public:
  Attempt(NodeState& node, const Entry& entry, Milliseconds pause)
      : node_(node.weak_from_this()), user_(entry.user), declaration_(entry.declaration), pause_(pause) {}

  void find_topic(NodeState& node) {
    if (declaration_.topic.empty()) return find_queue(node);
    submit(node, node::make_query(node::FindQueue{.name = declaration_.topic, .is_topic = true}),
           &Attempt::on_found);
  }

 private:
  using Step = void (Attempt::*)(NodeState&, node::Request&);

  void find_queue(NodeState& node) {
    if (declaration_.queue.empty()) return declare(node);
    submit(node, node::make_query(node::FindQueue{declaration_.queue}), &Attempt::on_found);
  }

  void on_found(NodeState& node, node::Request& ended) {
    auto& lookup = ended.get<node::QueryOf<node::FindQueue>>();
    auto answer = take_answer(lookup);
    if (!answer && answer.error() != errc::queue_not_found) return fail(node, answer.error());
    if (lookup.query.is_topic) {
      if (answer) found_.topic = std::move(answer->config);
      return find_queue(node);
    }
    if (answer) found_.queue = std::move(answer->config);
    declare(node);
  }

  void declare(NodeState& node) {
    const DeclaringCommand command = declaration_.plan(node, found_);
    if (!command) return fail(node, command.error());
    if (*command == nullptr) return succeed(node);
    submit(node, *command, &Attempt::on_declared);
  }

  /// A conflict usually means that another caller came first. It lasts if, say, a queue has the topic's name.
  void on_declared(NodeState& node, node::Request& command) {
    constexpr int conflicts_max = 10;
    const Error& error = command.error;
    if (error == errc::ok) return succeed(node);
    const bool is_conflict =
        error == errc::queue_exists || error == errc::queue_deleted || error == errc::in_use;
    if (!is_conflict || conflicts_ == conflicts_max) return fail(node, error);
    ++conflicts_;
    found_ = {};
    find_topic(node);
  }

  void succeed(NodeState& node) const {
    const bool is_topic = declaration_.queue.empty();
    const std::optional<engine::QueueConfig>& found = is_topic ? found_.topic : found_.queue;
    if (!found || found->id != declaration_.id) {
      const std::string name = is_topic ? "topic " + declaration_.topic : "queue " + declaration_.queue;
      node.core().observer().log(LogLevel::warning,
                                 name +
                                     " was deleted and has been created again; open it again, because the "
                                     "handle that was returned without a quorum refers to the deleted one");
    }
    node.pending_declarations().finish_first();
  }

  void fail(NodeState& node, const Error& error) const {
    if (node::is_outage(error))
      return node.pending_declarations().repeat_first_after(
          std::clamp(2 * pause_, redeclaration_pause_min, redeclaration_pause_max));
    const auto [subject, what] = log_words_of(declaration_);
    node.core().observer().log(
        LogLevel::error, fmt::format("{}: the {}, which was made without a quorum, has failed: {}", subject,
                                     what, error.text()));
    node.pending_declarations().finish_first();
  }

  void submit(NodeState& node, node::RequestPointer request, Step next) {
    request->on_done = [self = shared_from_this(), next](node::Request& ended) {
      const auto alive = self->node_.lock();
      if (alive == nullptr || alive->ended() || alive->has_failed()) return;
      alive->contain([&] { ((*self).*next)(*alive, ended); });
    };
    std::shared_ptr<NodeState> caller = node.shared_from_this();
    if (user_ != PrincipalId()) caller = std::make_shared<NodeState>(caller, user_);
    caller->submit(std::move(request), limits::timeout_default, RunOn::any_thread);
  }

  const std::weak_ptr<NodeState> node_;
  const PrincipalId user_;
  const PendingDeclaration declaration_;
  /// The pause before this attempt.
  const Milliseconds pause_;
  DeclaredState found_;
  int conflicts_ = 0;
};

void PendingDeclarations::add(PrincipalId user, PendingDeclaration declaration) {
  PEERQ_ASSERT(!declaration.topic.empty() || !declaration.queue.empty());
  const os::CancellationDisabled no_cancellation;
  const auto [subject, what] = log_words_of(declaration);
  node_.core().observer().log(
      LogLevel::warning,
      fmt::format("{}: no leader has confirmed the {}; it matches the peer's own catalog, "
                  "which may be out of date, so this process repeats it once there is a leader",
                  subject, what));
  std::unique_lock lock(mutex_);
  entries_.push_back({user, std::move(declaration)});
  const bool is_first = is_empty_.exchange(false);
  lock.unlock();
  if (is_first) repeat_first_after({});
}

Result<Milliseconds> PendingDeclarations::await(std::string_view name, Milliseconds timeout,
                                                const std::stop_token& stop) const {
  if (empty() || node_.is_stranded() || !concerns(name)) return timeout;
  const os::CancellationDisabled no_cancellation;
  const port::Clock& clock = node_.core().clock();
  const SteadyTime began = clock.steady();
  const auto time_left = [&] {
    return std::max(timeout, Milliseconds(0)) -
           std::chrono::duration_cast<Milliseconds>(clock.steady() - began);
  };
  std::atomic<std::uint32_t> unchanged{0};
  do {
    // A call waits for the leader as the caller's own would have, and fails with the same error.
    const auto lookup = node::make_query(node::FindQueue{std::string(name)});
    Error error = call_until_stopped(node_, lookup, time_left(), stop);
    if (node::is_outage(error) || error == errc::cancelled) return error;
    node_.core().executor().wait(unchanged, 0, clock.steady() + redeclaration_poll_interval);
    if (!concerns(name) || node_.ended() || node_.has_failed()) return time_left();
  } while (time_left() > Milliseconds(0));
  return Error(errc::no_quorum,
               fmt::format("no leader has confirmed the earlier declaration of \"{}\"", name));
}

bool PendingDeclarations::concerns(std::string_view name) const {
  const std::lock_guard lock(mutex_);
  return !name.empty() && std::ranges::any_of(entries_, [name](const Entry& entry) {
    return entry.declaration.topic == name || entry.declaration.queue == name;
  });
}

void PendingDeclarations::repeat_first(Milliseconds pause) {
  std::unique_lock lock(mutex_);
  PEERQ_ASSERT(!entries_.empty());
  const auto attempt = std::make_shared<Attempt>(node_, entries_.front(), pause);
  lock.unlock();
  attempt->find_topic(node_);
}

/// The next attempt starts from a task, so that the stack does not grow if requests end at once.
void PendingDeclarations::finish_first() {
  std::unique_lock lock(mutex_);
  PEERQ_ASSERT(!entries_.empty());
  entries_.pop_front();
  is_empty_ = entries_.empty();
  if (entries_.empty()) return;
  lock.unlock();
  repeat_first_after({});
}

void PendingDeclarations::repeat_first_after(Milliseconds pause) {
  const auto repeat = [pause](NodeState& alive) { alive.pending_declarations().repeat_first(pause); };
  node_.call_at(node_.core().clock().steady() + pause, node::while_alive(node_, repeat));
}

}  // namespace peerq::detail
