#pragma once
// Adapts every form of handler to the one interface that a consumer runs. Not part of the API.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <concepts>
#include <coroutine>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <utility>
#include <vector>

#include "peerq/base/errc.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/delivery.hpp"
#include "peerq/handler.hpp"

namespace peerq::detail {

class HandlerRunner;
struct PendingVerdict;

/// How a handler ended. The first two fields are empty if it returned without saying whether it succeeded.
struct Verdict {
  std::optional<Outcome> outcome = {};
  std::exception_ptr exception = {};
  /// The error that it returned, if that is one of peerq's.
  Error error = {};
  /// It failed without saying why, so the outcome's reason only describes the returned value.
  bool is_unexplained = false;
  /// It returned a future that is not ready. `outcome` then applies only if the future's value gives none.
  std::shared_ptr<PendingVerdict> pending = {};
};

/// A future that a handler has returned.
struct PendingVerdict {
  virtual ~PendingVerdict() = default;
  /// Blocks until the future is ready, and throws its exception.
  virtual Verdict await() = 0;

  /// The job may use the handler and its arguments until then.
  std::shared_ptr<HandlerRunner> runner;
  std::shared_ptr<const void> arguments;
};

inline Verdict unexplained_failure(std::string description) {
  return {.outcome = retry(std::move(description)), .is_unexplained = true};
}

/// `ok` for a code of another category. Each shared library may have its own copy of peerq's category.
inline errc own_code_of(const std::error_code& code) noexcept {
  const bool is_own = std::string_view(code.category().name()) == category().name();
  return is_own ? static_cast<errc>(code.value()) : errc::ok;
}

// Return types; see the table at `Outcome`.

template <class R>
concept ErrorValue = std::same_as<R, Error> || std::same_as<R, std::exception_ptr> ||
                     std::convertible_to<R, std::error_code> || std::convertible_to<R, std::error_condition>;

template <class R>
concept ExceptionValue = requires(const R& exception) { exception.what(); } &&
                         std::derived_from<std::remove_cvref_t<R>, std::exception>;

template <class R>
concept FutureValue = requires(R& future) {
  future.valid();
  future.wait();
  future.get();
};

template <class R>
concept MaybeValue = requires(R& maybe) {
  { maybe.has_value() } -> std::same_as<bool>;
  maybe.value();
};

template <class R>
concept ResultValue = MaybeValue<R> && requires(R& result) { result.error(); };

template <class R>
concept ResultList =
    requires(R& list) { requires ResultValue<std::remove_cvref_t<decltype(*list.begin())>>; };

template <class R>
concept StatusValue = requires(R& status) {
  { status.ok() } -> std::same_as<bool>;
};

struct AnyCallback {
  template <class... Arguments>
  void operator()(Arguments&&...) const {}
};

/// Work that runs only when it is awaited, started or called.
template <class R>
concept LazyValue =
    requires { typename std::coroutine_traits<R>::promise_type; } ||
    requires(R& awaiter) { awaiter.await_ready(); } || requires { std::declval<R>().operator co_await(); } ||
    requires { operator co_await(std::declval<R>()); } || requires { typename R::sender_concept; } ||
    requires { typename R::is_sender; } || std::is_invocable_v<R> || std::is_invocable_v<R, AnyCallback>;

template <class R>
concept SuccessOrFailure =
    std::same_as<R, bool> || std::same_as<R, Outcome::Kind> || ErrorValue<R> || StatusValue<R>;

/// A pair, a tuple or a variant.
template <class R>
concept CompoundValue =
    requires { std::tuple_size<R>::value; } || requires(R& variant) { variant.valueless_by_exception(); };

/// Whether the type is or holds an error, a status, an exception or a future. `Depth` ends the search in a
/// type that contains itself, such as a path.
template <class Held, int Depth = 4>
constexpr bool may_hold_failure();

template <int Depth, template <class...> class Compound, class... Members>
constexpr bool member_may_hold_failure(const Compound<Members...>* /*type*/) {
  return (may_hold_failure<Members, Depth>() || ...);
}

template <int Depth>
constexpr bool member_may_hold_failure(const void* /*type*/) {
  return false;
}

template <class Held, int Depth>
constexpr bool may_hold_failure() {
  using R = std::remove_cvref_t<Held>;
  if constexpr (Depth == 0 || std::is_void_v<R>) {
    return false;
  } else if constexpr (ErrorValue<R> || ExceptionValue<R> || FutureValue<R> || ResultValue<R> ||
                       StatusValue<R> || requires(R& pointer) {
                         { *pointer } -> ExceptionValue;
                       }) {
    return true;
  } else if constexpr (MaybeValue<R>) {
    return may_hold_failure<decltype(std::declval<R&>().value()), Depth - 1>();
  } else if constexpr (requires(R& list) { *list.begin(); }) {
    return may_hold_failure<decltype(*std::declval<R&>().begin()), Depth - 1>();
  } else if constexpr (CompoundValue<R>) {
    return member_may_hold_failure<Depth - 1>(static_cast<const R*>(nullptr));
  } else {
    return false;
  }
}

enum class ResultForm : std::uint8_t {
  verdict,         ///< It says how the job has ended.
  plain_value,     ///< It does not. A number may be an error code as well as a count.
  unstarted_work,  ///< The job has not run, and the consumer cannot start it.
};

template <class Returned>
constexpr ResultForm form_of_result() {
  using R = std::remove_cvref_t<Returned>;
  if constexpr (std::is_void_v<R> || std::is_convertible_v<Returned, Outcome>) {
    return ResultForm::verdict;
  } else if constexpr (FutureValue<R>) {
    return form_of_result<decltype(std::declval<R&>().get())>();
  } else if constexpr (MaybeValue<R>) {
    // Having a value is the success, as with the count that `Queue::purge` returns. But an optional
    // enumerator is usually an error, with the opposite meaning.
    using Value = std::remove_cvref_t<decltype(std::declval<R&>().value())>;
    constexpr ResultForm form = form_of_result<Value>();
    // An exception is a failure, but the consumer does not search a container or a tuple for one.
    constexpr bool may_be_error =
        (std::is_enum_v<Value> && !ResultValue<R>) || (may_hold_failure<Value>() && !ExceptionValue<Value>);
    return form == ResultForm::plain_value && !may_be_error ? ResultForm::verdict : form;
  } else if constexpr (LazyValue<R>) {
    return ResultForm::unstarted_work;
  } else if constexpr (ResultList<R>) {
    // The values of the results are not read.
    using Value = decltype((*std::declval<R&>().begin()).value());
    return may_hold_failure<Value>() ? ResultForm::plain_value : ResultForm::verdict;
  } else {
    return SuccessOrFailure<R> ? ResultForm::verdict : ResultForm::plain_value;
  }
}

template <class Returned>
constexpr bool holds_future() {
  using R = std::remove_cvref_t<Returned>;
  if constexpr (MaybeValue<R>) return holds_future<decltype(std::declval<R&>().value())>();
  return FutureValue<R>;
}

template <class Returned>
constexpr bool yields_nothing() {
  using R = std::remove_cvref_t<Returned>;
  if constexpr (FutureValue<R>) return yields_nothing<decltype(std::declval<R&>().get())>();
  return std::is_void_v<R>;
}

template <class Form, class Returned>
constexpr void check_handler_result() {
  static_assert(!Form::takes_batch || !yields_nothing<Returned>(),
                "peerq: a handler of batches must say how its batch ended. Return peerq::done, "
                "peerq::retry(reason), a bool or a peerq::Result");
  static_assert(form_of_result<Returned>() != ResultForm::plain_value,
                "peerq: this handler's result does not say whether the job succeeded. Return a bool such as "
                "`code == 0`, peerq::done, peerq::retry(reason), a peerq::Result, or nothing");
  static_assert(form_of_result<Returned>() != ResultForm::unstarted_work,
                "peerq: this handler returns work that would never run. Return the work's result or a "
                "std::future, or include peerq/asio.hpp and return a boost::asio::awaitable");
}

/// The message of an exception, or of a failed status as gRPC, Abseil, Arrow, LevelDB and RocksDB provide it.
/// May be empty.
template <class Status>
std::string message_of([[maybe_unused]] Status& status) {
  if constexpr (requires { std::string(status.error_message()); }) {
    return std::string(status.error_message());
  } else if constexpr (requires { std::string(status.message()); }) {
    return std::string(status.message());
  } else if constexpr (requires { std::string(status.ToString()); }) {
    return std::string(status.ToString());
  } else if constexpr (requires { std::string(status.status().message()); }) {
    return std::string(status.status().message());
  } else if constexpr (requires { std::string(status.what()); }) {
    return std::string(status.what());
  } else if constexpr (requires { std::string(status ? status->what() : ""); }) {
    return std::string(status ? status->what() : "");
  } else {
    return {};
  }
}

/// `description` stands in for a missing message.
template <class Status>
Verdict verdict_of_failed_status(Status& status, const char* description) {
  std::string message = detail::message_of(status);
  if (message.empty()) return unexplained_failure(description);
  return {retry(std::move(message))};
}

template <class E>
Verdict verdict_of_failure(const E& error) {
  if constexpr (std::is_same_v<E, std::exception_ptr>) {
    if (error) return {.exception = error};
    return unexplained_failure("the handler returned an error");
  } else if constexpr (std::is_convertible_v<E, Error>) {
    const Error& own = error;
    return {.outcome = retry(own.text()), .error = own};
  } else if constexpr (std::is_convertible_v<E, std::error_code>) {
    const auto code = static_cast<std::error_code>(error);
    return {.outcome = retry(code.message()), .error = own_code_of(code)};
  } else if constexpr (std::is_convertible_v<E, std::error_condition>) {
    return {retry(static_cast<std::error_condition>(error).message())};
  } else if constexpr (std::is_convertible_v<E, std::string_view>) {
    return {retry(std::string(std::string_view(error)))};
  } else {
    return verdict_of_failed_status(error, "the handler returned an error");
  }
}

template <ErrorValue E>
Verdict verdict_of_error(const E& error) {
  bool failed = false;
  if constexpr (std::is_same_v<E, Error>) {
    failed = error.code != errc::ok;
  } else if constexpr (std::is_enum_v<E>) {
    failed = error != E{};
  } else {
    failed = static_cast<bool>(error);
  }
  if (failed) return verdict_of_failure(error);
  return {done};
}

template <class Call>
Verdict verdict_of_call(Call call);

template <class Future>
Verdict verdict_of_future(Future& future) {
  using Own = std::remove_const_t<Future>;
  struct Pending final : PendingVerdict {
    // A shared future may belong to the application, so it is copied.
    explicit Pending(Future& given)
        : own(static_cast<std::conditional_t<std::is_copy_constructible_v<Own>, Future&, Future&&>>(given)) {}
    Verdict await() override {
      return verdict_of_call([this]() -> decltype(auto) { return own.get(); });
    }
    Own own;
  };
  if (!future.valid()) return {retry("the handler returned an empty future")};
  if constexpr (requires { decltype(future.wait_for(std::chrono::seconds(0)))::timeout; }) {
    const auto status = future.wait_for(std::chrono::seconds(0));
    // The work of a deferred future runs here, on the handler's thread.
    if (status != decltype(status)::timeout)
      return verdict_of_call([&]() -> decltype(auto) { return future.get(); });
  }
  return {.pending = std::make_shared<Pending>(future)};
}

template <class M>
Verdict verdict_of_maybe(M& maybe) {
  if (maybe.has_value()) {
    Verdict verdict = verdict_of_call([&]() -> decltype(auto) { return maybe.value(); });
    if (!verdict.outcome && !verdict.exception) verdict.outcome = done;
    return verdict;
  }
  using Value = std::remove_cvref_t<decltype(maybe.value())>;
  if constexpr (ResultValue<M>) {
    return verdict_of_failure(maybe.error());
  } else if constexpr (ErrorValue<Value> || ExceptionValue<Value>) {
    return {done};
  } else {
    return unexplained_failure("the handler returned no value");
  }
}

template <class Returned>
Verdict verdict_of([[maybe_unused]] Returned&& value) {
  using R = std::remove_cvref_t<Returned>;
  if constexpr (std::is_convertible_v<Returned, Outcome>) {
    Outcome outcome = std::forward<Returned>(value);
    return {std::move(outcome)};
  } else if constexpr (std::is_same_v<R, Outcome::Kind>) {
    return {Outcome{.kind = value}};
  } else if constexpr (std::is_same_v<R, bool>) {
    if (value) return {done};
    return unexplained_failure("the handler returned false");
  } else if constexpr (ErrorValue<R>) {
    return verdict_of_error(value);
  } else if constexpr (FutureValue<R>) {
    return verdict_of_future(value);
  } else if constexpr (MaybeValue<R>) {
    return verdict_of_maybe(value);
  } else if constexpr (ResultList<R>) {
    for (const auto& result : value) {
      if (!result.has_value()) return verdict_of_failure(result.error());
    }
    return {done};
  } else if constexpr (StatusValue<R>) {
    if (value.ok()) return {done};
    return verdict_of_failed_status(value, "the handler returned a status that is not ok");
  } else if constexpr (ExceptionValue<R>) {
    return verdict_of_failed_status(value, "the handler returned an exception");
  } else {
    return {};  // the value in a `Result` or an `optional`
  }
}

template <class Call>
Verdict verdict_of_call(Call call) {
  if constexpr (std::is_void_v<decltype(call())>) {
    call();
    return {};
  } else {
    return verdict_of(call());
  }
}

/// The Asio executor on which a consumer's coroutine handlers run. **Thread** any.
class CoroutineHost {
 public:
  virtual ~CoroutineHost() = default;
  /// Replaces `executor`, which is `ConsumerOptions::executor`, by one that posts to this host. Returns an
  /// event loop that needs a thread until `stop`, or an empty task.
  virtual Task start(std::function<void(Task)>& executor) = 0;
  /// Runs `task` if the application destroys the executor's context before this object.
  virtual void on_context_destroyed(Task task) = 0;
  /// Whether the calling thread has started one of the coroutines.
  virtual bool runs_caller() const = 0;
  /// False if the executor has stopped, so that suspended coroutines would not resume.
  virtual bool can_resume() const = 0;
  /// No coroutine is running and none will start.
  virtual void stop() = 0;
};

/// A handler of any form. **Thread** any; several calls may run at once.
class HandlerRunner {
 public:
  using Finish = std::function<void(Verdict)>;

  virtual ~HandlerRunner() = default;
  /// Calls `finish` when the handler has ended, which for a coroutine is after this returns. May throw what
  /// the handler throws instead. There is one job, unless it `takes_batch`.
  virtual void run(std::span<const Delivery> jobs, std::stop_token stop, Finish finish) = 0;
  virtual bool takes_batch() const noexcept = 0;
  /// Whether the handler has a parameter for the token. A coroutine is interruptible without one.
  virtual bool takes_token() const noexcept = 0;
  /// Whether its result, or that of its coroutine, can be a future.
  virtual bool returns_future() const noexcept = 0;
  /// Null unless the handler is a coroutine.
  virtual std::shared_ptr<CoroutineHost> host() const { return nullptr; }
};

inline constexpr std::string_view undecodable_body = "the body is not what this queue's codec expects";

/// The reason with which such a message is rejected. `thrown` is the text of the codec's exception, if any.
inline std::string undecodable_reason(const std::string& thrown) {
  std::string reason(undecodable_body);
  if (!thrown.empty()) reason.append(": ").append(thrown);
  return reason;
}

/// Defines how a handler is called: `decode` makes its argument if it can, and `call` passes it on,
/// with the stop token if `takes_token`. This form is for handlers of deliveries; peerq/typed.hpp has
/// another.
template <class F>
struct DeliveryForm {
  static constexpr bool takes_batch = false;
  static constexpr bool takes_token = std::is_invocable_v<F&, const Delivery&, std::stop_token>;

  static const Delivery* decode(const Delivery& delivery, std::string& /*thrown*/) { return &delivery; }

  static decltype(auto) call(F& handler, const Delivery& delivery, const Delivery&, std::stop_token& stop) {
    if constexpr (takes_token) {
      return std::invoke(handler, delivery, std::move(stop));
    } else {
      return std::invoke(handler, delivery);
    }
  }
};

/// The form of handlers that take a batch of `Job`s.
template <class F, class Job = Delivery>
struct BatchForm {
  static constexpr bool takes_batch = true;
  static constexpr bool takes_token = std::is_invocable_v<F&, std::span<const Job>, std::stop_token>;

  static const std::vector<Delivery>* decode(const std::vector<Delivery>& batch, std::string& /*thrown*/) {
    return &batch;
  }

  static decltype(auto) call(F& handler, const std::vector<Job>& batch, const std::vector<Delivery>&,
                             std::stop_token& stop) {
    if constexpr (takes_token) {
      return std::invoke(handler, std::span<const Job>(batch), std::move(stop));
    } else {
      return std::invoke(handler, std::span<const Job>(batch));
    }
  }
};

/// What a form decodes: a reference to the one job, or a copy of the batch.
template <class Form>
decltype(auto) input_of(std::span<const Delivery> jobs) {
  if constexpr (Form::takes_batch) {
    return std::vector<Delivery>(jobs.begin(), jobs.end());
  } else {
    return jobs.front();
  }
}

template <class Form>
using HandlerInput = decltype(input_of<Form>({}));

template <class Form, class F>
using HandlerResult = decltype(Form::call(
    std::declval<F&>(), *Form::decode(std::declval<HandlerInput<Form>&>(), std::declval<std::string&>()),
    std::declval<HandlerInput<Form>&>(), std::declval<std::stop_token&>()));

/// What a handler may refer to until its job has ended. `Input` is the form's `HandlerInput`, or a copy of
/// it.
template <class Form, class Input>
struct HandlerArguments {
  HandlerArguments(Input given, std::stop_token token)
      : delivery(std::forward<Input>(given)), stop(std::move(token)) {}

  Input delivery;
  std::stop_token stop;
  std::string thrown;
  const decltype(Form::decode(delivery, thrown)) value = Form::decode(delivery, thrown);
};

/// Runs handlers that return an `R`. Specialized for coroutines in peerq/detail/asio.ipp.
template <class Form, class F, class R = HandlerResult<Form, F>>
class Runner final : public HandlerRunner {
 public:
  explicit Runner(F handler) : handler_(std::move(handler)) { check_handler_result<Form, R>(); }

  void run(std::span<const Delivery> jobs, std::stop_token stop, Finish finish) override {
    Verdict verdict = start(jobs, stop);
    finish(std::move(verdict));
  }
  bool takes_batch() const noexcept override { return Form::takes_batch; }
  bool takes_token() const noexcept override { return Form::takes_token; }
  bool returns_future() const noexcept override { return holds_future<R>(); }

 private:
  using Arguments = HandlerArguments<Form, HandlerInput<Form>>;

  Verdict start(std::span<const Delivery> jobs, std::stop_token& stop) {
    if constexpr (holds_future<R>()) {
      const auto arguments = std::make_shared<Arguments>(input_of<Form>(jobs), std::move(stop));
      Verdict verdict = handle(*arguments);
      if (verdict.pending != nullptr) verdict.pending->arguments = arguments;
      return verdict;
    } else {
      Arguments arguments(input_of<Form>(jobs), std::move(stop));
      return handle(arguments);
    }
  }

  Verdict handle(Arguments& job) {
    if (!job.value) return {reject(undecodable_reason(job.thrown))};
    return verdict_of_call(
        [&]() -> decltype(auto) { return Form::call(handler_, *job.value, job.delivery, job.stop); });
  }

  F handler_;
};

/// A compiler reports the name of this constraint, and quotes its lines.
template <class F>
concept TakesDeliveryAndOptionalStopToken =
    std::is_invocable_v<F&, const Delivery&, std::stop_token> || std::is_invocable_v<F&, const Delivery&>;

template <class F, class Job>
concept TakesBatchAndOptionalStopToken = std::is_invocable_v<F&, std::span<const Job>, std::stop_token> ||
                                         std::is_invocable_v<F&, std::span<const Job>>;

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
