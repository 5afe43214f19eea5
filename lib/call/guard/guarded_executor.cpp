#include "call/guard/guarded_executor.hpp"

#include <utility>

namespace peerq::node {
namespace {

class GuardedExecutor final : public port::Executor {
 public:
  GuardedExecutor(std::shared_ptr<ExceptionGuard> guard, std::shared_ptr<port::Executor> inner) noexcept
      : guard_(std::move(guard)), inner_(std::move(inner)) {}  // NOLINT(bugprone-throw-keyword-missing)

  void post(port::Lane lane, Task task) override {
    inner_->post(lane, lane == port::Lane::callback ? outside(std::move(task)) : inside(std::move(task)));
  }
  void arm(SteadyTime at, Task task) override { inner_->arm(at, inside(std::move(task))); }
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

std::shared_ptr<port::Executor> make_guarded_executor(std::shared_ptr<ExceptionGuard> guard,
                                                      std::shared_ptr<port::Executor> inner) {
  guard->on_discard(inner, [](port::Executor& executor) { executor.stop(); });
  return std::make_shared<GuardedExecutor>(std::move(guard), std::move(inner));
}

}  // namespace peerq::node
