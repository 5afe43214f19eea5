#pragma once
// The implementation of peerq/asio.hpp: coroutines as handlers, and Asio as the executor of a node.
#include "peerq/base/header_begin.ipp"

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/cancellation_type.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <stop_token>
#include <thread>
#include <type_traits>
#include <utility>

#include "peerq/consumer.hpp"
#include "peerq/detail/asio_context.ipp"
#include "peerq/host_executor.hpp"
#include "peerq/queue.hpp"

namespace peerq {

namespace detail {

#ifdef BOOST_ASIO_HAS_CO_AWAIT

/// `ConsumerOptions::executor` as an Asio executor. Timers and sockets use `context`.
class TaskExecutor {
 public:
  TaskExecutor(std::function<void(Task)> post, const std::shared_ptr<boost::asio::io_context>& context)
      : post_(std::make_shared<std::function<void(Task)>>(std::move(post))),
        context_(context.get()),
        owner_(context) {}

  boost::asio::execution_context& query(boost::asio::execution::context_t) const noexcept {
    return *context_;
  }
  static constexpr auto query(boost::asio::execution::blocking_t) noexcept {
    return boost::asio::execution::blocking_t::never;
  }

  template <class Function>
  void execute(Function function) const {
    // A strand uses its context until the task returns, which may be after the consumer is destroyed.
    struct Work {
      std::shared_ptr<boost::asio::io_context> context;
      Function function;
      void operator()() { function(); }
    };
    (*post_)(Work{owner_.lock(), std::move(function)});
  }

  bool operator==(const TaskExecutor& other) const noexcept { return post_ == other.post_; }

 private:
  std::shared_ptr<std::function<void(Task)>> post_;
  boost::asio::io_context* context_;
  std::weak_ptr<boost::asio::io_context> owner_;
};

class AsioHost final : public CoroutineHost, public std::enable_shared_from_this<AsioHost> {
 public:
  /// `bound` is the handler's associated executor, or empty.
  explicit AsioHost(const boost::asio::any_io_executor& bound)
      : values_(bound ? detail::values_of(bound) : std::make_shared<ContextValues>()),
        target_(values_, std::make_shared<Target>(bound)) {}
  ~AsioHost() override {
    // The last owner may be a thread of the node, while the application destroys the context.
    target_.use([](Target& target) {
      target.on_loss = {};
      target.work = nullptr;
      target.executor = nullptr;
    });
  }

  Task start(std::function<void(Task)>& executor) override {
    Task loop;
    target_.use([&](Target& target) {
      if (target.executor) {
        target.work =
            boost::asio::prefer(target.executor, boost::asio::execution::outstanding_work_t::tracked);
        return;
      }
      context_ = std::make_shared<boost::asio::io_context>();
      target.executor = context_->get_executor();
      if (executor) target.executor = TaskExecutor(std::move(executor), context_);
      loop = [context = context_] {
        const auto work = boost::asio::make_work_guard(*context);
        context->run();
      };
    });
    executor = [self = shared_from_this()](Task task) {
      self->target_.use([&task](Target& target) { boost::asio::post(target.executor, std::move(task)); });
    };
    return loop;
  }

  void on_context_destroyed(Task task) override {
    target_.use([&task](Target& target) { target.on_loss = std::move(task); });
  }

  bool runs_caller() const override {
    const std::lock_guard lock(mutex_);
    return threads_.contains(std::this_thread::get_id());
  }

  bool can_resume() const override {
    const std::lock_guard lock(mutex_);
    if (stopped_) return true;  // the executor may be gone, or was never set
    bool is_running = false;
    target_.use([&is_running](const Target& target) {
      // The scheduler behind both io_context and thread_pool; the latter has no public `stopped()`.
      using Scheduler = boost::asio::detail::io_context_impl;
      auto& context = boost::asio::query(target.executor, boost::asio::execution::context);
      is_running = !boost::asio::has_service<Scheduler>(context) ||
                   !boost::asio::use_service<Scheduler>(context).stopped();
    });
    return is_running;
  }

  void stop() override {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    target_.use([](Target& target) { target.work = nullptr; });
    if (context_ != nullptr) context_->stop();
  }

  /// A strand for a new coroutine. **Thread** one of the executor's, so its context exists.
  auto make_strand() {
    const std::lock_guard lock(mutex_);
    threads_.insert(std::this_thread::get_id());
    boost::asio::any_io_executor executor;
    target_.use([&executor](const Target& target) { executor = target.executor; });
    return boost::asio::make_strand(executor);
  }

  /// The values that end with the context of the bound executor.
  const std::shared_ptr<ContextValues>& values() const noexcept { return values_; }

 private:
  struct Target {
    explicit Target(boost::asio::any_io_executor bound) : executor(std::move(bound)) {}
    ~Target() {
      if (on_loss) on_loss();
    }

    boost::asio::any_io_executor executor;
    boost::asio::any_io_executor work;
    Task on_loss;
  };

  /// Null if the handler is bound to an executor.
  std::shared_ptr<boost::asio::io_context> context_;
  const std::shared_ptr<ContextValues> values_;
  ContextBound<Target> target_;
  /// Guards the fields below, and the target's `work`.
  mutable std::mutex mutex_;
  bool stopped_ = false;
  /// The threads known to run the executor.
  std::set<std::thread::id> threads_;
};

/// Runs a handler that is an Asio coroutine.
template <class Form, class F, class T>
class Runner<Form, F, boost::asio::awaitable<T>> final : public HandlerRunner {
 public:
  explicit Runner(F handler)
      : host_(std::make_shared<AsioHost>(
            boost::asio::get_associated_executor(handler, boost::asio::any_io_executor()))),
        handler_(host_->values(),
                 std::make_shared<std::shared_ptr<F>>(std::make_shared<F>(std::move(handler)))) {
    check_handler_result<Form, T>();
  }

  void run(std::span<const Delivery> jobs, std::stop_token stop, Finish finish) override {
    Input input = input_of<Form>(jobs);
    const auto strand = host_->make_strand();
    std::shared_ptr<F> handler;
    handler_.use([&handler](const std::shared_ptr<F>& shared) { handler = shared; });
    const auto call = std::make_shared<Call>();
    auto ended = [call, finish = std::move(finish)](std::exception_ptr exception, Verdict verdict) {
      call->on_stop.reset();
      finish(exception ? Verdict{.exception = std::move(exception)} : std::move(verdict));
    };
    const auto cancel = [strand, weak = std::weak_ptr(call)] {
      boost::asio::post(strand, [weak] {
        const auto live = weak.lock();
        if (live != nullptr && live->on_stop) live->signal.emit(boost::asio::cancellation_type::terminal);
      });
    };
    boost::asio::dispatch(strand, [=, handler = std::move(handler), ended = std::move(ended)]() mutable {
      call->on_stop.emplace(stop, cancel);
      boost::asio::co_spawn(strand, handle(std::move(handler), std::move(input), stop),
                            boost::asio::bind_cancellation_slot(call->signal.slot(), std::move(ended)));
    });
  }
  bool takes_batch() const noexcept override { return Form::takes_batch; }
  bool takes_token() const noexcept override { return Form::takes_token; }
  bool returns_future() const noexcept override { return holds_future<T>(); }
  std::shared_ptr<CoroutineHost> host() const override { return host_; }

 private:
  using Input = std::remove_cvref_t<HandlerInput<Form>>;

  /// Used on the coroutine's strand only.
  struct Call {
    boost::asio::cancellation_signal signal;
    /// Empty once the coroutine has ended.
    std::optional<std::stop_callback<std::function<void()>>> on_stop;
  };

  /// Its frame keeps alive the handler, and the arguments that the handler takes by reference.
  // NOLINTNEXTLINE(performance-unnecessary-value-param)
  static boost::asio::awaitable<Verdict> handle(std::shared_ptr<F> handler, Input input,
                                                std::stop_token stop) {
    const auto job = std::make_shared<HandlerArguments<Form, Input>>(std::move(input), std::move(stop));
    Verdict verdict;
    if (!job->value) {
      verdict.outcome = reject(undecodable_reason(job->thrown));
    } else if constexpr (std::is_void_v<T>) {
      co_await Form::call(*handler, *job->value, job->delivery, job->stop);
    } else {
      T returned = co_await Form::call(*handler, *job->value, job->delivery, job->stop);
      verdict = verdict_of(std::move(returned));
      if (verdict.pending != nullptr) verdict.pending->arguments = job;
    }
    co_return verdict;
  }

  /// Outlives the handler, which may own sockets and timers of the host's context.
  std::shared_ptr<AsioHost> host_;
  /// A bound handler holds its executor, and so it must not outlive the context.
  ContextBound<std::shared_ptr<F>> handler_;
};

#endif  // BOOST_ASIO_HAS_CO_AWAIT

}  // namespace detail

/// The executor that `make_asio_executor` returns.
template <class Quick, class Blocking>
class AsioExecutor final : public HostExecutor {
 public:
  AsioExecutor(const Quick& quick, const Blocking& blocking)
      : quick_(detail::values_of(quick), std::make_shared<Quick>(quick)),
        blocking_(detail::values_of(blocking), std::make_shared<Blocking>(blocking)) {}

  void post(Task task) override {
    use(quick_, [&task](Quick& quick) { boost::asio::post(quick, Run(std::move(task))); });
  }
  void post_blocking(Task task) override {
    use(blocking_, [&task](Blocking& blocking) { boost::asio::post(blocking, Run(std::move(task))); });
  }
  void post_after(std::chrono::nanoseconds delay, Task task) override {
    use(quick_, [&](Quick& quick) {
      auto timer = std::make_shared<boost::asio::steady_timer>(quick, delay);
      timer->async_wait([timer, run = Run(std::move(task))](const boost::system::error_code& error) mutable {
        if (!error) run();
      });
    });
  }

 private:
  struct Run {
    explicit Run(Task t) : task(std::make_shared<Task>(std::move(t))) {}
    void operator()() { (*task)(); }
    std::shared_ptr<Task> task;
  };

  /// The exception stops the node, which reports it.
  template <class Executor, class Work>
  static void use(const detail::ContextBound<Executor>& executor, Work work) {
    if (executor.use(std::move(work))) return;
    detail::throw_bad_result(
        {errc::closed, "the Asio context that it runs on was destroyed; close the node or client first"});
  }

  detail::ContextBound<Quick> quick_;
  detail::ContextBound<Blocking> blocking_;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
