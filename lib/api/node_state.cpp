#include "api/node_state.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <new>
#include <thread>

#include "adapters/runtime/hosted_executor.hpp"
#include "api/acting_user.hpp"
#include "api/admin/pending_declarations.hpp"
#include "api/deadline.hpp"
#include "api/ending_nodes.hpp"
#include "api/open/directory_host.hpp"
#include "api/open/directory_server.hpp"
#include "api/overtakes.hpp"
#include "api/thread_registry.hpp"
#include "call/completion.hpp"
#include "call/guard/exception_guard.hpp"
#include "call/inline.hpp"
#include "call/meters.hpp"
#include "os/cancellation.hpp"
#include "os/process_id.hpp"
#include "peerq/base/plant.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/port/signals.hpp"

namespace peerq::detail {

namespace {

constexpr auto abandon_time = std::chrono::milliseconds(80);
/// How often a node that ends in the background looks whether its executor has destroyed a task.
constexpr auto lost_task_poll = std::chrono::milliseconds(100);
constexpr auto dropped_host_close_time = std::chrono::seconds(10);

/// Whether it is a send or a settlement that this process's application has made. The clients of a server
/// repeat their own calls, and a consumer has waited for its settlements when it stopped.
bool is_change_by_application(const node::Request& request) {
  const bool is_change = request.kind == node::Kind::send || request.kind == node::Kind::settle ||
                         request.kind == node::Kind::transact;
  return is_change && request.call_number == 0 && !request.is_of_consumer;
}

}  // namespace

NodeState::NodeState(NodeStateDependencies parts)
    : meter_(node::meter_of(parts.core->environment().meters.get(), PrincipalId())),
      root_(*this),
      parts_(std::move(parts)),
      owner_(os::process_id()),
      own_overtakes_(parts_.real_time ? nullptr : std::make_unique<Overtakes>()),
      overtakes_(parts_.real_time ? Overtakes::of_process() : *own_overtakes_),
      request_pool_(std::make_unique<node::RequestPool>()),
      pending_declarations_(std::make_unique<PendingDeclarations>(*this)),
      consumer_threads_(std::make_shared<ThreadRegistry>()) {}

// A fork must not take the lock of the meters.
NodeState::NodeState(std::shared_ptr<NodeState> node, PrincipalId user)
    : node_(std::move(node)),
      user_(user),
      meter_(node_->is_stranded() ? nullptr : node::meter_of(node_->core().environment().meters.get(), user)),
      root_(*node_),
      owner_(node_->owner_),
      overtakes_(node_->overtakes_) {}

NodeState::~NodeState() {
  // A forked child has neither the threads nor the locks of its parent, so it leaks what it cannot stop.
  if (!is_stranded()) return;
  new (std::nothrow) NodeStateDependencies(std::move(parts_));
  new (std::nothrow) std::unique_ptr<node::RequestPool>(std::move(request_pool_));
  new (std::nothrow) std::unique_ptr<PendingDeclarations>(std::move(pending_declarations_));
  new (std::nothrow) std::shared_ptr<ThreadRegistry>(std::move(consumer_threads_));
}

bool NodeState::is_stranded() const noexcept { return os::process_id() != owner_; }

void NodeState::call(const std::shared_ptr<node::Request>& request, Milliseconds timeout) {
  if (Error error = check_request(*request); error != errc::ok) {
    request->error = std::move(error);
    return;
  }
  prepare(*request, timeout);
  // A receive that begins during the call can still get ahead of it.
  const Overtakes::Change change = Overtakes::change_of(*request);
  overtakes_.note(change);
  core().call(request);
  overtakes_.note(change);
}

void NodeState::submit(std::shared_ptr<node::Request> request, Milliseconds timeout, RunOn where) {
  request->inline_done = where == RunOn::any_thread;
  if (Error error = check_request(*request); error != errc::ok) {
    request->error = std::move(error);
    if (request->error == errc::forked) return request->on_done(*request);
    auto answer = [request](node::Request&) {
      auto on_done = std::move(request->on_done);
      on_done(*request);
    };
    return notify(std::move(answer), where);
  }
  prepare(*request, timeout);
  const Overtakes::Change change = Overtakes::change_of(*request);
  overtakes_.note(change);
  // Unlike a send, a command can take several steps, so a later receive can get ahead of it.
  if (change.levels == Overtakes::level_count && request->on_done) {
    request->on_done = [self = shared_from_this(), change,
                        on_done = std::move(request->on_done)](node::Request& ended) mutable {
      self->overtakes_.note(change);
      on_done(ended);
    };
  }
  core().submit(std::move(request));
}

PEERQ_INLINE void NodeState::prepare(node::Request& request, Milliseconds timeout) const {
  // A receive has read the clock for its wait.
  const SteadyTime now = request.arrived_at != SteadyTime() ? request.arrived_at : core().clock().steady();
  request.deadline = deadline_after(now, timeout);
  // All threads are one caller, because any of them may delete a job whose result another has sent (S61).
  request.caller = reinterpret_cast<std::uintptr_t>(&root_);
  if (PEERQ_PLANTED(delete_overtakes_send))
    request.caller = std::hash<std::thread::id>()(std::this_thread::get_id());
  node::start_metering(request, meter_, now);
  if (user_ != PrincipalId()) act_as(user_, sealer(), request);
}

/// Rejects a call from a forked child, a user's call at a peer whose copy of the rights is no longer updated,
/// a queue that would not survive a change of host, and a call with an invalid session request number. A
/// closing node takes only settlements, with which a receive that is ending releases its messages.
PEERQ_INLINE Error NodeState::check_request(const node::Request& request) const {
  if (is_stranded()) return errc::forked;
  if (root_.refuses_calls_.load(std::memory_order_relaxed) && request.kind != node::Kind::notification &&
      request.kind != node::Kind::settle && !has_failed())
    return errc::closed;
  if (user_ != PrincipalId() && request.kind != node::Kind::notification && !ended() && core().is_outsider())
    return not_a_member();
  if (parts_.host != nullptr) {
    if (Error error = parts_.host->check(request); error.code != errc::ok) return error;
  }
  const auto& origin = request.origin;
  if (origin.session.value == 0 && origin.sequence == 0) return {};
  if (origin.session.value == 0)
    return {errc::invalid_argument, "the request has a number but no session; use Session::request"};
  if (origin.sequence >= 1 && origin.sequence <= limits::session_request_max) return {};
  return engine::out_of_range("the request number", origin.sequence, 1, limits::session_request_max);
}

bool NodeState::has_failed() const noexcept {
  const node::ExceptionGuard* const guard = core().environment().guard.get();
  return guard != nullptr && guard->has_failed();
}

Error NodeState::failure() const noexcept { return core().environment().guard->failure(); }

void NodeState::report_exception() const {
  node::ExceptionGuard* const guard = core().environment().guard.get();
  if (guard == nullptr) throw;
  guard->fail();
}

void NodeState::warn(std::string_view line) const {
  const os::CancellationDisabled no_cancellation;
  if (!line.empty()) core().observer().log(LogLevel::warning, line);
}

void NodeState::warn_once(const std::string& line) {
  constexpr std::size_t remembered_max = 1'000;
  if (line.empty()) return;
  {
    const std::lock_guard lock(root_.mutex_);
    if (root_.warned_.size() == remembered_max) root_.warned_.clear();
    if (!root_.warned_.insert(line).second) return;
  }
  warn(line);
}

SessionId NodeState::new_session_id() {
  const std::lock_guard lock(root_.mutex_);
  std::uint64_t id = 0;
  while (id == 0 || id == ~std::uint64_t{0}) id = root_.parts_.entropy->number();
  return SessionId(id);
}

void NodeState::cancel(std::shared_ptr<node::Request> request) {
  if (!is_stranded()) core().cancel({.target = std::move(request)});
}

void NodeState::call_at(SteadyTime at, Task task) {
  if (!is_stranded()) contain([&] { core().executor().set_timer(nullptr, at, std::move(task)); });
}

void NodeState::notify(UniqueFunction<void(node::Request&)> task, RunOn where) {
  auto request = std::make_shared<node::Notification>();
  request->on_done = std::move(task);
  submit(std::move(request), Milliseconds::max(), where);
}

void NodeState::confirm_clock() {
  if (!is_stranded()) core().confirm_clock();
}

void NodeState::add(const std::shared_ptr<NodeConsumer>& consumer) {
  const std::lock_guard lock(root_.mutex_);
  std::erase_if(root_.consumers_, [](const auto& weak) { return weak.expired(); });
  root_.consumers_.push_back(consumer);
}

std::vector<std::weak_ptr<NodeConsumer>> NodeState::consumers() const {
  const std::lock_guard lock(root_.mutex_);
  return root_.consumers_;
}

void NodeState::add_dependent(std::weak_ptr<NodeDependent> dependent) {
  const std::lock_guard lock(root_.mutex_);
  std::erase_if(root_.dependents_, [](const auto& weak) { return weak.expired(); });
  root_.dependents_.push_back(std::move(dependent));
}

void NodeState::stop_dependents(SteadyTime until) {
  std::unique_lock lock(mutex_);
  const auto dependents = std::exchange(dependents_, {});
  lock.unlock();
  for (const auto& weak : dependents) {
    if (const auto dependent = weak.lock()) dependent->begin_stop();
  }
  for (const auto& weak : dependents) {
    if (const auto dependent = weak.lock())
      dependent->stop(std::chrono::duration_cast<Milliseconds>(until - core().clock().steady()));
  }
}

/// The handlers get three quarters of the time, and their last requests up to half of the rest. Returns
/// whether the caller can wait for the consumers' threads.
bool NodeState::stop_consumers(Milliseconds timeout) {
  const SteadyTime began = core().clock().steady();
  const SteadyTime handled_by = deadline_after(began, timeout - timeout / 4);
  std::vector<std::weak_ptr<NodeConsumer>> consumers;
  {
    const std::lock_guard lock(mutex_);
    consumers.swap(consumers_);
  }
  for (const auto& weak : consumers) {
    if (const auto consumer = weak.lock()) consumer->begin_stop();
  }
  stop_dependents(std::min(handled_by, began + limits::settlement_patience));
  bool can_join = true;
  for (const auto& weak : consumers) {
    const auto consumer = weak.lock();
    if (consumer == nullptr) continue;
    consumer->end_handlers(handled_by);
    if (consumer->thread_needs_caller()) can_join = false;
  }
  const SteadyTime settled_by = std::min(deadline_after(began, timeout - timeout / 8),
                                         core().clock().steady() + limits::settlement_patience);
  for (const auto& weak : consumers) {
    if (const auto consumer = weak.lock()) consumer->end_requests(settled_by);
  }
  return can_join;
}

void NodeState::count_file_uses(int change) {
  const std::lock_guard lock(mutex_);
  file_uses_ += change;
  file_uses_changed_.notify_all();
}

/// Calls that hold a `FileUse` poll `ended` many times a second, and release the files once it is true.
void NodeState::await_file_uses(SteadyTime until) {
  std::unique_lock lock(mutex_);
  const auto gone = [this] { return file_uses_ == 0; };
  if (gone()) return;
  const auto left = std::max(until - core().clock().steady(), std::chrono::nanoseconds(0));
  file_uses_changed_.wait_for(lock, std::min<std::chrono::nanoseconds>(left, std::chrono::hours(1)), gone);
}

Result<void> NodeState::close(std::chrono::milliseconds timeout) {
  if (is_stranded()) return errc::forked;
  if (node_ != nullptr) return Error(errc::not_supported, "a UserHandle cannot close its node");
  if (parts_.executor->runs_caller() || node::completes_here(*parts_.executor)) {
    return Error(
        errc::invalid_argument,
        "close() cannot be called from a completion handler of the same node: it would wait for itself");
  }
  if (!begin_end()) return errc::closed;
  const SteadyTime now = core().clock().steady();
  const SteadyTime until = deadline_after(now, timeout);
  bool can_join = true;
  contain([&] { can_join = stop_consumers(timeout); });
  refuses_calls_ = true;
  await_file_uses(until);
  if (parts_.server != nullptr) parts_.server->close((until - core().clock().steady()) / 4);
  auto closed = core().close(until);
  const bool is_late = closed.error() == errc::timeout;
  if (is_late) core().abandon();
  if (parts_.host != nullptr) {
    auto host_closed = parts_.host->close(until - core().clock().steady());
    if (closed) closed = std::move(host_closed);
  }
  const SteadyTime ended_by = std::max(until, core().clock().steady() + abandon_time);
  const bool ended = end(ended_by);
  if (is_late) {
    return Error(errc::timeout,
                 "the node is closed, but some operations were still in "
                 "progress at the deadline; their outcome is unknown");
  }
  if (closed && !ended) {
    return Error(errc::timeout,
                 "the node is closed, but a completion handler is still "
                 "running; the directory stays locked until it returns");
  }
  if (closed && can_join &&
      !consumer_threads_->join(ThreadRegistry::all_groups, ended_by - core().clock().steady()))
    return Error(errc::timeout, "the node is closed, but a consumer's handler is still running");
  return closed;
}

/// Stops the node after it was closed or abandoned. Returns false if that is not done by `until`; it
/// then continues in the background.
bool NodeState::end(SteadyTime until) noexcept {
  const bool quiet = core().quiet(until);
  if (quiet && !parts_.real_time) {
    shut();
    return true;
  }
  try {
    return end_in_background(until);
  } catch (const std::exception&) {
    end_inline();
    return true;
  }
}

/// Uses a separate thread, because the disk may be slow, and an executor thread may be blocked in a handler
/// or be the caller itself.
/// **Errors** as std::thread; std::bad_alloc.
bool NodeState::end_in_background(SteadyTime until) {
  // Not a std::promise, whose destructor allocates if the thread cannot be started.
  struct End {
    std::mutex mutex;
    std::condition_variable changed;
    bool is_reached = false;
  };
  const auto ended = std::make_shared<End>();
  std::thread thread;
  {
    const port::SignalsBlocked blocked;
    thread = std::thread([self = shared_from_this(), ended, ending = EndingNodes::add()]() mutable {
      self->await_quiet();
      self->shut();
      self.reset();
      ending.reset();
      const std::lock_guard lock(ended->mutex);
      ended->is_reached = true;
      ended->changed.notify_one();
    });
  }
  std::unique_lock lock(ended->mutex);
  const auto is_reached = [&ended] { return ended->is_reached; };
  const auto left = std::max(until - core().clock().steady(), std::chrono::nanoseconds(0));
  if (until != SteadyTime::never() && !ended->changed.wait_for(lock, left, is_reached)) {
    thread.detach();
    return false;
  }
  lock.unlock();
  thread.join();  // the caller may unload the library next
  return true;
}

/// The fallback when no thread can be started, or memory is short.
void NodeState::end_inline() noexcept {
  if (parts_.executor->runs_caller()) {
    // This executor thread cannot join itself. Leak the node: it rejects all calls and keeps the directory
    // locked.
    new (std::nothrow) std::shared_ptr<NodeState>(shared_from_this());
    return;
  }
  await_quiet();
  shut();
}

/// Returns false if the node has already begun to end.
bool NodeState::begin_end() noexcept {
  if (ended_.exchange(true)) return false;
  if (const auto& guard = core().environment().guard) guard->host_closing().has_begun = true;
  return true;
}

/// Waits for the node's running work. If the application's executor has destroyed a task, that work never
/// ends, so the node fails instead, and the remaining completion handlers run on this thread.
void NodeState::await_quiet() {
  if (const auto& guard = core().environment().guard) {
    bool is_quiet = false;
    while (!is_quiet && !guard->host_closing().has_lost_task)
      is_quiet = core().quiet(core().clock().steady() + lost_task_poll);
    if (!guard->host_closing().has_lost_task) return;
    guard->run(runtime::throw_lost_task);
    contain([this] { parts_.executor->post(port::Lane::callback, Task([] {})); });
  }
  core().quiet(SteadyTime::never());
}

void NodeState::shut() {
  if (parts_.server != nullptr) parts_.server->shut();
  if (parts_.host != nullptr) parts_.host->stop();
  parts_.executor->stop();
  core().shut();
}

/// Later calls are still accepted, and are not waited for. If only sends were refused, as in `close`, a
/// consumer that is still running could delete a job whose result was not stored (S61).
void NodeState::await_started_changes(Milliseconds patience) noexcept try {
  // A simulation has no guard. A handler that runs where its request has ended would block the other answers.
  node::ExceptionGuard* const guard = core().environment().guard.get();
  if (patience == Milliseconds(0) || guard == nullptr || node::completes_here(*parts_.executor)) return;
  const SteadyTime until = core().clock().steady() + patience;
  const auto started = guard->tracked(is_change_by_application);
  const auto is_open = [guard](const node::RequestPointer& request) { return guard->is_tracked(*request); };
  std::atomic<std::uint32_t> unchanged{0};
  for (const node::RequestPointer& request : started) {
    while (is_open(request) && core().clock().steady() < until)
      core().executor().wait(unchanged, 0, core().clock().steady() + std::chrono::milliseconds(1));
  }
  if (const auto left = std::ranges::count_if(started, is_open); left != 0) {
    warn(fmt::format(
        "the destructor has given up on {} asynchronous sends or settlements after {} ms, so they may be "
        "lost; wait for their answers first, or call close with a longer deadline",
        left, patience.count()));
  }
} catch (...) {
  // Memory is short, or the node has failed. The calls end with an error, as they do when the time is up.
  return;
}

void NodeState::abandon(Milliseconds patience) noexcept {
  if (node_ != nullptr || is_stranded() || !begin_end()) return;
  await_started_changes(patience);
  if (parts_.server != nullptr) parts_.server->close({});
  core().abandon();
  // The node has other processes' `interval` sends to write, and this process may be about to exit.
  if (parts_.host != nullptr) contain([this] { (void)parts_.host->close(dropped_host_close_time); });
  const SteadyTime until = core().clock().steady() + abandon_time;
  await_file_uses(until);
  end(until);
}

MessageStatus status_of(engine::MessageState state) noexcept {
  switch (state) {
    case engine::MessageState::delayed: return MessageStatus::delayed;
    case engine::MessageState::in_flight: return MessageStatus::in_flight;
    case engine::MessageState::parked: return MessageStatus::parked;
    default: return MessageStatus::ready;
  }
}

Attributes attributes_of(const port::MessageView& message) {
  Attributes out;
  for (const auto& attribute : message.attributes) out.emplace(attribute.key, as_text(attribute.value));
  return out;
}

Message message_of(const port::MessageView& message) {
  return {std::string(as_text(message.body)),
          {.attributes = attributes_of(message),
           .reply_to = std::string(message.reply_to),
           .correlation_id = std::string(as_text(message.correlation_id))}};
}

Failure failure_of(const engine::NoteRow& note) {
  Failure out{.cause = static_cast<FailureCause>(note.cause),
              .last_error = note.last_error,
              .source = note.source_name,
              .origin = note.origin_name,
              .attempts = note.attempts,
              .history = {}};
  out.history.reserve(note.history.size());
  for (const auto& past : note.history) {
    out.history.push_back({.queue = past.queue,
                           .cause = static_cast<FailureCause>(past.cause),
                           .error = past.error,
                           .attempts = past.attempts,
                           .at = to_time_point(past.at)});
  }
  return out;
}

}  // namespace peerq::detail
