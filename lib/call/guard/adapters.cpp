#include "call/guard/adapters.hpp"

#include <utility>
#include <vector>

#include "peerq/port/peer_network.hpp"

namespace peerq::node {
namespace {

class GuardedService final : public Service, public port::PeerListener {
 public:
  explicit GuardedService(std::shared_ptr<Service> inner) noexcept
      : Service(inner->environment()), inner_(std::move(inner)) {}

  void submit(RequestPointer request) override {
    guard_.run([&] {
      if (request->on_done) guard_.track(request);
      inner_->submit(std::exchange(request, nullptr));
    });
    if (request != nullptr && request->on_done) guard_.end(request);
  }

  void submit_all(std::span<RequestPointer> requests) override {
    bool is_taken = false;
    guard_.run([&] {
      is_taken = true;
      for (const RequestPointer& request : requests) {
        if (request->on_done) guard_.track(request);
      }
      inner_->submit_all(requests);
    });
    if (is_taken) return;
    for (RequestPointer& request : requests) {
      if (request->on_done) guard_.end(std::exchange(request, nullptr));
    }
  }

  void call(const RequestPointer& request) override {
    bool is_taken = false;
    const bool has_returned = guard_.run([&] {
      is_taken = true;
      inner_->call(request);
    });
    if (has_returned) return;
    if (is_taken) guard_.await_empty();
    if (!request->finished()) guard_.end(request);
  }

  /// The caller waits for a completion handler to set `word`. The wait continues even if the node fails,
  /// because the guard then ends all open calls and runs their handlers as usual.
  void await_word(std::atomic<std::uint32_t>& word) override {
    if (guard_.run([&] { inner_->await_word(word); })) return;
    guard_.await_empty();
    std::uint32_t interrupted = ExceptionGuard::interrupted;
    word.compare_exchange_strong(interrupted, 0);
    while (word.load(std::memory_order_acquire) == 0) executor().wait(word, 0, SteadyTime::never());
  }

  void cancel(Cancellation cancellation) override {
    guard_.run([&] { inner_->cancel(std::move(cancellation)); });
  }
  void retire() override {
    guard_.run([&] { inner_->retire(); });
  }
  Result<void> close(SteadyTime deadline) override {
    Result<void> result;
    return guard_.run([&] { result = inner_->close(deadline); }) ? std::move(result) : guard_.failure();
  }
  void abandon() override {
    guard_.run([&] { inner_->abandon(); });
  }
  bool quiet(SteadyTime deadline) override {
    bool is_quiet = false;
    if (guard_.run([&] { is_quiet = inner_->quiet(deadline); })) return is_quiet;
    return guard_.await_ended(deadline - clock().steady());
  }
  void shut() override {
    guard_.run([&] { inner_->shut(); });
    if (guard_.has_failed()) guard_.discard();
  }

  void confirm_clock() override {
    guard_.run([&] { inner_->confirm_clock(); });
  }
  void report_damage(ShardId shard, Error damage) override {
    guard_.run([&] { inner_->report_damage(shard, std::move(damage)); });
  }
  void on_messages(PeerId from, std::vector<port::PeerEnvelope>&& messages) override {
    if (listener_ != nullptr) guard_.run([&] { listener_->on_messages(from, std::move(messages)); });
  }
  // The next two methods run inside the guard, because they may create the route to the shard.
  std::optional<port::Server> leader_of(ShardId shard) override {
    std::optional<port::Server> leader;
    guard_.run([&] { leader = inner_->leader_of(shard); });
    return leader;
  }
  SteadyTime admit_relay(PeerId from, ShardId shard) override {
    SteadyTime until;
    guard_.run([&] { until = inner_->admit_relay(from, shard); });
    return until;
  }

  /// If this throws, the node's state is unchanged, so only the caller fails.
  std::shared_ptr<void> watch_users(const UserWatcher& watcher) override {
    return inner_->watch_users(watcher);
  }

  // The remaining methods need no guard, because they only read state that is published for other threads.
  PrincipalId principal() const noexcept override { return inner_->principal(); }
  std::shared_ptr<const port::Permissions> permissions() const override { return inner_->permissions(); }
  std::size_t standing_receives() const noexcept override { return inner_->standing_receives(); }
  bool accepts_coalesced(const engine::Send& send) const override { return inner_->accepts_coalesced(send); }
  bool is_outsider() const override { return inner_->is_outsider(); }
  bool was_member() const override { return inner_->was_member(); }
  const char* removal_notice() const override { return inner_->removal_notice(); }
  bool has_rival() const override { return inner_->has_rival(); }
  std::optional<port::Server> leader() const override { return inner_->leader(); }
  bool reaches_leader() const override { return !guard_.has_failed() && inner_->reaches_leader(); }

  Service& unguarded() noexcept override { return *inner_; }

 private:
  const std::shared_ptr<Service> inner_;
  port::PeerListener* const listener_ = dynamic_cast<port::PeerListener*>(inner_.get());
  ExceptionGuard& guard_ = *environment().guard;
};

class GuardedExecutor final : public port::Executor {
 public:
  GuardedExecutor(std::shared_ptr<ExceptionGuard> guard, std::shared_ptr<port::Executor> inner) noexcept
      : guard_(std::move(guard)), inner_(std::move(inner)) {}  // NOLINT(bugprone-throw-keyword-missing)

  void post(port::Lane lane, Task task) override {
    inner_->post(lane, lane == port::Lane::callback ? outside(std::move(task)) : inside(std::move(task)));
  }
  void set_timer(const void* owner, SteadyTime at, Task task) override {
    inner_->set_timer(owner, at, task ? inside(std::move(task)) : Task());
  }
  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) override {
    guard_->wait(*inner_, word, old, deadline);
  }
  void wake(std::atomic<std::uint32_t>& word) override { inner_->wake(word); }
  bool callers_may_run() const noexcept override { return inner_->callers_may_run(); }
  bool runs_caller() const noexcept override { return inner_->runs_caller(); }
  void stop() override { inner_->stop(); }

 private:
  Task inside(Task task) const {
    return [guard = guard_, task = std::move(task)]() mutable { guard->run(task); };
  }
  Task outside(Task task) const {
    return [guard = guard_, task = std::move(task)]() mutable {
      try {
        task();
      } catch (...) {
        guard->fail();
      }
    };
  }

  const std::shared_ptr<ExceptionGuard> guard_;
  const std::shared_ptr<port::Executor> inner_;
};

}  // namespace

std::shared_ptr<Service> make_guarded_service(std::shared_ptr<Service> inner) {
  if (inner->environment().guard == nullptr) return inner;
  return std::make_shared<GuardedService>(std::move(inner));
}

std::shared_ptr<port::Executor> make_guarded_executor(std::shared_ptr<ExceptionGuard> guard,
                                                      std::shared_ptr<port::Executor> inner) {
  guard->on_discard(inner, [](port::Executor& executor) { executor.stop(); });
  return std::make_shared<GuardedExecutor>(std::move(guard), std::move(inner));
}

}  // namespace peerq::node
