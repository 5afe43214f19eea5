#pragma once
// Runs an asynchronous call as an Asio operation: its initiation, cancellation and completion (S115).
// Not part of the API.
#include "peerq/base/header_begin.ipp"

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_type.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/system_executor.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/version.hpp>
#if BOOST_VERSION >= 108600
#include <boost/asio/cancel_after.hpp>
#include <boost/asio/cancel_at.hpp>
#endif
#include <concepts>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <type_traits>
#include <utility>
#include <vector>

#include "peerq/base/limits.hpp"
#include "peerq/detail/asio_context.ipp"
#include "peerq/queue.hpp"

namespace peerq::detail {

/// How an operation reacts to its cancellation slot. By default, it ignores the slot.
struct CancellationPolicy {
  using Type = boost::asio::cancellation_type;

  /// The types of cancellation that act like the call's stop token.
  Type stops = Type::none;
  /// The types after which the operation waits at most `limits::cancellation_grace` for the call's result.
  Type abandons = Type::none;
  /// Whether the outcome of an abandoned call is unknown. Otherwise it counts as cancelled.
  bool writes = false;

  /// A `total` cancellation must leave no effect. So it abandons no write, and stops only an atomic one.
  static CancellationPolicy for_write(bool is_atomic = true) {
    constexpr Type allow_effects = Type::terminal | Type::partial;
    return {.stops = is_atomic ? Type::all : allow_effects, .abandons = allow_effects, .writes = true};
  }
  static CancellationPolicy for_read() { return {.stops = Type::all, .abandons = Type::all}; }
  /// It is never abandoned, because its result has the only copy of the messages (S69).
  static CancellationPolicy for_deleting_receive() { return {.stops = Type::all}; }

  /// Whether the call is stopped when the handler's context is destroyed. A write is left to finish.
  bool stops_with_context() const { return stops != Type::none && !writes; }
};

/// Stopped by the caller's token or by a cancellation slot, whichever comes first.
class EitherStop {
 public:
  explicit EitherStop(std::stop_token callers) : forward_(std::move(callers), Forward{source_}) {}
  const std::stop_source& source() const noexcept { return source_; }

 private:
  struct Forward {
    std::stop_source source;
    void operator()() { source.request_stop(); }
  };
  std::stop_source source_;
  std::stop_callback<Forward> forward_;
};

/// The default of newer versions of Asio is an inline executor, to which nothing can be posted.
template <class Handler>
using ExecutorOf = boost::asio::associated_executor_t<Handler, boost::asio::system_executor>;

/// Whether the application has given the handler an executor that can run timers.
template <class Handler>
concept HasIoExecutor = !uses_system_threads<ExecutorOf<Handler>> &&
                        std::constructible_from<boost::asio::any_io_executor, ExecutorOf<Handler>>;

/// Returns the executor for the timers of the handler's operation.
template <class Handler>
boost::asio::any_io_executor timer_executor_for([[maybe_unused]] const Handler& handler) {
  if constexpr (HasIoExecutor<Handler>) {
    return boost::asio::get_associated_executor(handler, boost::asio::system_executor());
  } else {
    return boost::asio::system_executor();
  }
}

/// Runs a timer that Asio creates before the handler is known. It has one thread, because the timer of a
/// `use_future` operation would bypass a strand.
inline boost::asio::any_io_executor fallback_timer_executor() {
  static boost::asio::thread_pool thread(1);
  return thread.get_executor();
}

/// A result on its way to a handler. If it is destroyed before it gets there, its messages are released.
template <class T>
class PendingResult {
 public:
  explicit PendingResult(Result<T> result) : result_(std::move(result)) {}
  PendingResult(PendingResult&&) noexcept = default;
  PendingResult& operator=(PendingResult&&) = delete;
  ~PendingResult() { expect_discard(); }

  /// After a cancellation the program may discard the result, as `||` does with that of the loser.
  Result<T> take(bool is_cancelled) {
    if (is_cancelled) expect_discard();
    return std::move(result_);
  }

 private:
  void expect_discard() noexcept {
    if constexpr (std::is_same_v<T, std::vector<Delivery>>) {
      if (result_ && !result_->empty()) detail::release_if_unread(*result_);
    }
  }

  Result<T> result_;
};

/// Posts the result to the handler's executor, and keeps that executor running until then.
template <class T, class Handler>
class PostedHandler {
 public:
  PostedHandler(Handler handler, boost::asio::any_io_executor time_limit_executor,
                std::unique_ptr<EitherStop> stop)
      : handler_(std::move(handler)),
        work_(boost::asio::get_associated_executor(handler_, boost::asio::system_executor())),
        time_limit_executor_(std::move(time_limit_executor)),
        stop_(std::move(stop)) {}

  const Handler& handler() const noexcept { return handler_; }
  ExecutorOf<Handler> executor() const noexcept { return work_.get_executor(); }

  void operator()(PendingResult<T> result) {
    auto run = [handler = std::move(handler_), stop = std::move(stop_),
                result = std::move(result)]() mutable {
      // Without an executor, the application has no way to keep its signal from racing with this.
      if (HasIoExecutor<Handler> && stop != nullptr)
        boost::asio::get_associated_cancellation_slot(handler).clear();
      const bool is_cancelled = stop != nullptr && stop->source().stop_requested();
      stop.reset();
      std::move(handler)(result.take(is_cancelled));
    };
    post(std::move(run));
    work_.reset();
  }

 private:
  template <class Run>
  void post(Run run) {
    if constexpr (!HasIoExecutor<Handler>) {
      if (time_limit_executor_) {
        auto dispatch = [work = work_, run = std::move(run)]() mutable {
          boost::asio::dispatch(work.get_executor(), std::move(run));
        };
        return boost::asio::post(time_limit_executor_, std::move(dispatch));
      }
    }
    boost::asio::post(work_.get_executor(), std::move(run));
  }

  Handler handler_;
  boost::asio::executor_work_guard<ExecutorOf<Handler>> work_;
  /// Runs the timer of `cancel_after`, which must not fire while the handler runs. Empty if there is none.
  boost::asio::any_io_executor time_limit_executor_;
  /// Null if the call cannot be stopped. It is destroyed on the handler's executor, because the result may
  /// arrive from inside its stop callback.
  std::unique_ptr<EitherStop> stop_;
};

/// A call in flight. Its handler gets the result, unless the grace period after a cancellation ends first, or
/// the handler's context is destroyed. The call can outlive that context, so this object then holds nothing
/// of Asio's. **Thread** any.
template <class T, class Handler>
class PendingCall : public std::enable_shared_from_this<PendingCall<T, Handler>> {
 public:
  using Posted = PostedHandler<T, Handler>;

  PendingCall(std::shared_ptr<ContextValues> context, Posted handler, CancellationPolicy policy,
              const std::stop_source& stop)
      : policy_(policy),
        waiter_(std::move(context), std::make_shared<Waiter>(std::move(handler), policy, stop)) {}

  void start_grace_period() {
    waiter_.use([this](Waiter& waiter) {
      const std::lock_guard lock(mutex_);
      if (!waiter.handler || waiter.timer != nullptr) return;
      waiter.timer = std::make_unique<boost::asio::steady_timer>(
          detail::timer_executor_for(waiter.handler->handler()), limits::cancellation_grace);
      waiter.timer->async_wait([weak = this->weak_from_this()](const boost::system::error_code&) {
        if (const auto call = weak.lock()) call->abandon();
      });
    });
  }

  /// Only the first result reaches the handler.
  void complete(Result<T> result) {
    PendingResult<T> pending(std::move(result));
    waiter_.use([&](Waiter& waiter) {
      if (auto handler = take_handler(waiter)) (*handler)(std::move(pending));
    });
  }

 private:
  struct Waiter {
    Waiter(Posted posted, CancellationPolicy policy, const std::stop_source& source)
        : handler(std::move(posted)) {
      if (policy.stops_with_context()) stop = source;
    }
    ~Waiter() {
      if (handler) stop.request_stop();
    }

    std::optional<Posted> handler;
    std::unique_ptr<boost::asio::steady_timer> timer;
    std::stop_source stop{std::nostopstate};
  };

  void abandon() {
    if (!policy_.writes) return complete(errc::cancelled);
    complete(Error(errc::outcome_unknown,
                   "the call was cancelled, but got no answer in time; it may still take effect"));
  }

  std::optional<Posted> take_handler(Waiter& waiter) {
    const std::lock_guard lock(mutex_);
    auto taken = std::move(waiter.handler);
    waiter.handler.reset();
    waiter.timer.reset();
    return taken;
  }

  const CancellationPolicy policy_;
  /// Guards the waiter's fields.
  std::mutex mutex_;
  ContextBound<Waiter> waiter_;
};

template <class T, class Handler>
auto make_call(PostedHandler<T, Handler> handler, CancellationPolicy policy = {},
               const std::stop_source& stop = std::stop_source(std::nostopstate)) {
  auto context = detail::values_of(handler.executor());
  return std::make_shared<PendingCall<T, Handler>>(std::move(context), std::move(handler), policy, stop);
}

template <class T, class Handler>
auto callback_of(std::shared_ptr<PendingCall<T, Handler>> call) {
  return [call = std::move(call)](Result<T> result) { call->complete(std::move(result)); };
}

/// The arguments of a call that has no stop token.
struct NoArguments {
  std::stop_token stop;
};

template <class Options>
auto* stop_token_in(Options& options) {
  return &options.stop;
}
/// The token of any message stops its whole batch.
inline std::stop_token* stop_token_in(std::vector<Message>& batch) {
  return batch.empty() ? nullptr : &batch.front().options.stop;
}

/// Calls `start(arguments, callback)`. The stop token in the arguments then follows the handler's slot too.
template <class T, class Arguments, class Start>
class Initiation {
 public:
  using executor_type = boost::asio::any_io_executor;

  Initiation(CancellationPolicy policy, Arguments arguments, Start start)
      : policy_(policy), arguments_(std::move(arguments)), start_(std::move(start)) {}

  /// Tells `cancel_after` where to run its timer. The default is made on demand, because it starts a thread.
  executor_type get_executor() const {
    if (!executor_) executor_ = fallback_timer_executor();
    return executor_;
  }
  void set_executor(executor_type executor) { executor_ = std::move(executor); }

  /// A deferred operation can be started several times.
  template <class Handler>
  void operator()(Handler handler) const& {
    Initiation copy = *this;
    std::move(copy)(std::move(handler));
  }

  template <class Handler>
  void operator()(Handler handler) && {
    using Posted = PostedHandler<T, Handler>;
    auto slot = boost::asio::get_associated_cancellation_slot(handler);
    auto* const token = detail::stop_token_in(arguments_);
    const bool obeys_slot = slot.is_connected() && policy_.stops != CancellationPolicy::Type::none;
    if (token == nullptr || (!obeys_slot && !policy_.stops_with_context())) {
      auto call = detail::make_call(Posted(std::move(handler), std::move(executor_), nullptr));
      return start_(arguments_, detail::callback_of(std::move(call)));
    }

    auto stop = std::make_unique<EitherStop>(*token);
    const std::stop_source source = stop->source();
    *token = source.get_token();
    auto call =
        detail::make_call(Posted(std::move(handler), std::move(executor_), std::move(stop)), policy_, source);
    if (obeys_slot) {
      // The source is stopped even if the call has ended, so that a result that is already posted knows it.
      slot.assign([weak = std::weak_ptr(call), source, policy = policy_](CancellationPolicy::Type type) {
        // Copies, because a handler on another thread may clear the slot as soon as the call is stopped.
        const auto alive = (type & policy.abandons) != CancellationPolicy::Type::none ? weak.lock() : nullptr;
        if ((type & policy.stops) != CancellationPolicy::Type::none) std::stop_source(source).request_stop();
        if (alive != nullptr) alive->start_grace_period();
      });
    }
    start_(arguments_, detail::callback_of(std::move(call)));
  }

 private:
  CancellationPolicy policy_;
  Arguments arguments_;
  Start start_;
  mutable executor_type executor_;
};

using DefaultToken = boost::asio::deferred_t;

// `cancel_after` and `cancel_at` run their timer on the executor of the I/O object, and a queue has none. So
// such a token is split into its time limit and its inner token, and the limit is applied once the handler
// is known. The timer then needs no other thread, and cannot outlive the handler's context.

/// Other tokens have no time limit.
template <class Token>
void split_time_limit(Token) = delete;

#if BOOST_VERSION >= 108600
template <class Inner, class Clock, class Traits>
auto split_time_limit(boost::asio::cancel_after_t<Inner, Clock, Traits> token) {
  return std::pair(boost::asio::partial_cancel_after<Clock, Traits>(token.timeout_, token.cancel_type_),
                   std::move(token.token_));
}
template <class Inner, class Clock, class Traits>
auto split_time_limit(boost::asio::cancel_at_t<Inner, Clock, Traits> token) {
  return std::pair(boost::asio::partial_cancel_at<Clock, Traits>(token.expiry_, token.cancel_type_),
                   std::move(token.token_));
}
template <class Clock, class Traits>
auto split_time_limit(boost::asio::partial_cancel_after<Clock, Traits> limit) {
  return std::pair(limit, DefaultToken());
}
template <class Clock, class Traits>
auto split_time_limit(boost::asio::partial_cancel_at<Clock, Traits> limit) {
  return std::pair(limit, DefaultToken());
}
#endif

template <class Token>
concept HasTimeLimit = requires { detail::split_time_limit(std::declval<Token>()); };

template <class T>
struct InitiateWithTimeLimit {
  template <class Handler, class Inner, class Limit>
  void operator()(Handler handler, Inner initiation, Limit limit) const {
    if constexpr (HasIoExecutor<Handler>) {
      initiation.set_executor(detail::timer_executor_for(handler));
      auto token = limit(std::move(handler));
      boost::asio::async_initiate<decltype(token), void(Result<T>)>(std::move(initiation), token);
    } else {
      // The start, the timer and the result must not run concurrently. A new strand runs the start at once.
      const auto strand = boost::asio::make_strand(boost::asio::system_executor());
      const auto slot = boost::asio::get_associated_cancellation_slot(handler);
      auto posted =
          detail::callback_of(detail::make_call(PostedHandler<T, Handler>(std::move(handler), {}, nullptr)));
      auto bound =
          boost::asio::bind_executor(strand, boost::asio::bind_cancellation_slot(slot, std::move(posted)));
      boost::asio::dispatch(strand,
                            [bound = std::move(bound), inner = std::move(initiation), limit]() mutable {
                              InitiateWithTimeLimit()(std::move(bound), std::move(inner), limit);
                            });
    }
  }
};

/// Calls `start` with the arguments and a callback that completes the token's operation with a `Result<T>`.
template <class T, class Arguments, class Start, class Token>
auto initiate(CancellationPolicy policy, Arguments arguments, Start start, Token&& token) {
  Initiation<T, Arguments, Start> initiation(policy, std::move(arguments), std::move(start));
  if constexpr (HasTimeLimit<Token>) {
    auto [limit, inner] = detail::split_time_limit(std::forward<Token>(token));
    return boost::asio::async_initiate<decltype(inner), void(Result<T>)>(InitiateWithTimeLimit<T>(), inner,
                                                                         std::move(initiation), limit);
  } else {
    return boost::asio::async_initiate<Token, void(Result<T>)>(std::move(initiation), token);
  }
}

/// The same for a call that has no stop token: `start` gets only the callback.
template <class T, class Start, class Token>
auto initiate(Start start, Token&& token, CancellationPolicy policy = {}) {
  auto call = [start = std::move(start)](const NoArguments&, auto answer) { start(std::move(answer)); };
  return detail::initiate<T>(policy, NoArguments(), std::move(call), std::forward<Token>(token));
}

template <class T, class Which>
using Settled = std::conditional_t<std::is_same_v<Which, Delivery>, T, std::vector<Result<T>>>;

template <class Which>
concept Deliveries = std::is_same_v<Which, Delivery> || std::is_same_v<Which, std::vector<Delivery>>;

/// A completion token in the place where a call could also have its options.
template <class Token, class Options>
concept TokenInsteadOf = !std::convertible_to<Token, Options>;

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
