#pragma once
// Waits for the completion handler of an asynchronous call.

#include <future>
#include <memory>
#include <stdexcept>
#include <utility>

#include "peerq/base/result.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

/// A completion handler for one call. Its copies share the result.
template <class T>
class Awaited {
 public:
  void operator()(Result<T> result) const { promise_->set_value(std::move(result)); }

  bool ends_within(std::chrono::milliseconds time) const {
    return result_.wait_for(time) == std::future_status::ready;
  }
  /// Throws std::runtime_error if the call does not end.
  Result<T> get() const {
    if (!ends_within(wait_limit)) throw std::runtime_error("an asynchronous call does not end");
    return result_.get();
  }

 private:
  std::shared_ptr<std::promise<Result<T>>> promise_ = std::make_shared<std::promise<Result<T>>>();
  std::shared_future<Result<T>> result_ = promise_->get_future();
};

}  // namespace peerq::test
