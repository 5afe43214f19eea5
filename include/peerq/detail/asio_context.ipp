#pragma once
// Ties what peerq keeps of Asio's to the life of its execution context. Not part of the API.
#include "peerq/base/header_begin.ipp"

#include <boost/asio/execution/context.hpp>
#include <boost/asio/execution_context.hpp>
#include <boost/asio/query.hpp>
#include <boost/asio/system_executor.hpp>
#include <boost/asio/use_future.hpp>
#include <concepts>
#include <condition_variable>
#include <cstddef>
#include <list>
#include <memory>
#include <mutex>
#include <type_traits>
#include <utility>

namespace peerq::detail {

/// True for the executors of a plain callback and of `use_future`, which run several tasks at once.
template <class Executor>
inline constexpr bool uses_system_threads = std::is_same_v<Executor, boost::asio::system_executor>;
template <class... Parameters>
inline constexpr bool uses_system_threads<boost::asio::detail::promise_executor<Parameters...>> = true;

/// Owns the values that must not outlive one execution context. No other code runs under its lock.
/// **Thread** any.
class ContextValues {
 public:
  using List = std::list<std::shared_ptr<void>>;

  /// Drops the value if the context has shut down.
  List::iterator add(std::shared_ptr<void> value) {
    List added;
    added.push_back(std::move(value));
    const std::lock_guard lock(mutex_);
    if (is_shut_down_) return {};
    values_.splice(values_.begin(), added);
    return values_.begin();
  }

  /// A context that another thread destroys meanwhile waits for the value's destructor.
  void remove(List::iterator position) {
    List removed;
    {
      const std::lock_guard lock(mutex_);
      if (is_shut_down_) return;
      removed.splice(removed.end(), values_, position);
      ++uses_;
    }
    const ContextValues* const outer = std::exchange(removing_here, this);
    removed.clear();
    removing_here = outer;
    end_use();
  }

  /// Returns false if the context has shut down. Otherwise the values stay alive until `end_use`.
  bool begin_use() {
    const std::lock_guard lock(mutex_);
    if (!is_shut_down_) ++uses_;
    return !is_shut_down_;
  }

  void end_use() {
    const std::lock_guard lock(mutex_);
    if (--uses_ == 0) unused_.notify_all();
  }

  void shut_down() {
    List removed;
    std::unique_lock lock(mutex_);
    is_shut_down_ = true;
    // A value may be the last owner of its context, so this thread does not wait for itself.
    if (removing_here != this) unused_.wait(lock, [this] { return uses_ == 0; });
    removed.swap(values_);
  }

 private:
  static inline thread_local const ContextValues* removing_here = nullptr;

  std::mutex mutex_;
  std::condition_variable unused_;
  List values_;
  std::size_t uses_ = 0;
  bool is_shut_down_ = false;
};

/// A context shuts down all its services before it destroys any, so the values can still use all of them.
class ContextService final : public boost::asio::execution_context::service {
 public:
  static inline boost::asio::execution_context::id id;

  explicit ContextService(boost::asio::execution_context& owner) : service(owner) {}
  const std::shared_ptr<ContextValues>& values() const noexcept { return values_; }

 private:
  void shutdown() override { values_->shut_down(); }

  const std::shared_ptr<ContextValues> values_ = std::make_shared<ContextValues>();
};

/// Asio's system context is left out. It ends while the process exits, when a broken promise would throw in
/// a thread that still waits for its future.
template <class Context>
concept ApplicationContext =
    std::derived_from<std::remove_reference_t<Context>, boost::asio::execution_context> &&
    !std::same_as<Context, boost::asio::system_context&>;

/// Returns the values of the executor's context. Without such a context, they are never shut down.
template <class Executor>
std::shared_ptr<ContextValues> values_of([[maybe_unused]] const Executor& executor) {
  namespace asio = boost::asio;
  const auto values_in = [](asio::execution_context& context) {
    return asio::use_service<ContextService>(context).values();
  };
  if constexpr (!uses_system_threads<Executor>) {
    if constexpr (requires { asio::query(executor, asio::execution::context); }) {
      if constexpr (ApplicationContext<decltype(asio::query(executor, asio::execution::context))>)
        return values_in(asio::query(executor, asio::execution::context));
    } else if constexpr (requires {
                           { executor.context() } -> ApplicationContext;
                         }) {
      return values_in(executor.context());
    }
  }
  return std::make_shared<ContextValues>();
}

/// Holds a value until this object or an execution context is destroyed, whichever comes first.
/// **Thread** any. Several threads can use the value at once.
template <class Value>
class ContextBound {
 public:
  ContextBound(std::shared_ptr<ContextValues> values, std::shared_ptr<Value> value)
      : values_(std::move(values)), value_(value.get()), position_(values_->add(std::move(value))) {}
  ~ContextBound() { values_->remove(position_); }
  ContextBound(const ContextBound&) = delete;
  ContextBound& operator=(const ContextBound&) = delete;

  /// Calls `work` with the value, and makes the context's destructor wait for that call. Returns false
  /// instead if the context is gone.
  template <class Work>
  bool use(Work work) const {
    if (!values_->begin_use()) return false;
    struct End {
      ContextValues& values;
      ~End() { values.end_use(); }
    };
    const End end{*values_};
    work(*value_);
    return true;
  }

 private:
  const std::shared_ptr<ContextValues> values_;
  Value* const value_;
  const ContextValues::List::iterator position_;
};

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
