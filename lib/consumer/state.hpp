#pragma once
// The lifetime of a Consumer: starting its pipeline, and the ways of stopping it and waiting for it.

#include <memory>

#include "consumer/pipeline.hpp"

namespace peerq::detail {

/// **Thread** any.
class ConsumerState final : public NodeConsumer, public std::enable_shared_from_this<ConsumerState> {
 public:
  ConsumerState(const Queue& queue, ConsumerOptions options, std::shared_ptr<HandlerRunner> runner);

  void start();
  /// See `Consumer::stop`; the handlers' tokens are stopped at `until`.
  void stop(SteadyTime until);
  Result<void> stop_within(SteadyTime interrupt_at, SteadyTime deadline);
  void stop_async(SteadyTime until, UniqueFunction<void(Result<void>)> answer);
  Result<Drained> drain(const DrainOptions& options);
  /// See `Consumer::~Consumer`.
  static void destroy(std::shared_ptr<ConsumerState> consumer);

  ConsumerStatistics statistics() const;
  Result<void> status() const;
  SteadyTime now() const noexcept { return node_->core().clock().steady(); }

  void begin_stop() override { pipeline_->stop(); }
  void end_handlers(SteadyTime until) override;
  void end_requests(SteadyTime until) override;
  bool thread_needs_caller() const override;
  bool needs_caller_to_drain(QueueId queue) const override;
  bool receives_from(QueueId queue) const override;
  bool blocks_simulated_lane() const override;

 private:
  void start_threads(ConsumerOptions& options);
  void watch_for_failure();
  void watch_context();
  void end_failure_watch();
  void shut_down();
  Result<bool> is_running() const;
  Error stop_after_drain(SteadyTime deadline, const std::stop_token& token);
  bool has_futures() const;
  bool futures_need_caller() const { return pipeline_->is_on_loop() && has_futures(); }
  bool can_resume() const;
  /// A simulation has only one thread, but runs the coroutines inside its waits.
  bool resumes_during_drain() const { return node_->is_simulated() || can_resume(); }
  bool is_in_callback() const;
  bool may_block(const ConsumerWait& wait) const;
  SteadyTime short_deadline() const;
  bool wait_for_handlers(SteadyTime until);
  bool wait_for_ready_futures(SteadyTime until);
  bool wait_for_requests(SteadyTime until);
  void join_threads(bool is_settled);

  const std::shared_ptr<NodeState> node_;
  const std::shared_ptr<CoroutineHost> host_;
  const std::shared_ptr<HandlerThreads> threads_ =
      std::make_shared<HandlerThreads>(node_->consumer_threads());
  /// Its address is the consumer's key: it lives as long as any user code of the consumer runs.
  const ConsumerKey key_ = threads_.get();
  const std::shared_ptr<ErrorReporter> errors_;
  std::shared_ptr<ConsumerPipeline> pipeline_;
  /// A request that only the node's exception guard has, so it ends only if the node fails.
  node::RequestPointer failure_watch_;
  /// Invalid options, or too few threads.
  Error start_error_;
  bool can_start_ = false;
  /// A simulation has only one thread, so its callback lane stands in for those of the consumer.
  bool uses_simulated_lane_ = false;
  /// The coroutines run on the application's `ExecutorKind::pool`, as `UserCode::Kind::coroutine`.
  bool has_coroutine_pool_ = false;
};

}  // namespace peerq::detail
