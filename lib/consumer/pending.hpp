#pragma once
// Shared by the sources of `ConsumerPipeline`.

#include <exception>
#include <memory>
#include <utility>

#include "consumer/pipeline.hpp"

namespace peerq::detail {

/// Goes with the handler of a request. If an exception destroys that, the consumer stops waiting for it.
class ConsumerPipeline::Pending {
 public:
  explicit Pending(ConsumerPipeline& pipeline) : pipeline_(pipeline.shared_from_this()) {}
  Pending(Pending&&) noexcept = default;
  Pending& operator=(Pending&&) = delete;
  ~Pending() {
    if (pipeline_ != nullptr && std::uncaught_exceptions() != 0) pipeline_->give_up();
  }

  /// Calls `work` with the pipeline, once the request has ended.
  template <class Work>
  void end(Work work) {
    const auto pipeline = std::move(pipeline_);
    pipeline->contain([&] { work(*pipeline); });
  }

 private:
  std::shared_ptr<ConsumerPipeline> pipeline_;
};

}  // namespace peerq::detail
