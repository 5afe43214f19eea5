#include "api/queue/send_many.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <utility>

#include "api/queue/outgoing.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::detail {

namespace {

/// Limits a batch to a quarter of the queue's capacity, in messages or bytes. A queue whose `overflow` is
/// `block` admits a batch only as a whole, so a larger one would wait until the queue is nearly empty, or
/// never fit.
std::uint64_t batch_limit_for(const QueueHandle& queue, std::optional<std::uint64_t> capacity,
                              std::uint64_t most) {
  if (capacity.value_or(0) == 0) return most;
  const std::uint64_t parts = queue.divides_limits ? limits::partitions_max : 1;
  return std::clamp<std::uint64_t>(*capacity / parts / 4, 1, most);
}

/// One batch is in flight at a time, and its completion handler keeps this object alive.
class BatchSeries : public std::enable_shared_from_this<BatchSeries> {
 public:
  BatchSeries(Queue queue, std::vector<Message> messages, std::stop_token stop,
              UniqueFunction<void(Result<SendResults>)> answer)
      : queue_(std::move(queue)),
        messages_(std::move(messages)),
        stop_(std::move(stop)),
        answer_(std::move(answer)),
        results_(messages_.size(), Result<Sent>(Sent())) {}

  void send_next() {
    fill_batch();
    if (batch_.empty()) return answer_(std::move(results_));
    auto ended = [self = shared_from_this()](const Result<SendResults>& sent) {
      try {
        self->record_batch(sent);
        self->send_next();
      } catch (const std::bad_alloc&) {
        self->answer_(out_of_memory());
      }
    };
    // The handler encodes the next batch, which must not delay the node's own threads.
    queue_.send_each_async(batch_, {}, std::move(ended), RunOn::callback_lane);
  }

 private:
  /// Well below the limit, so that a long series does not hold up other senders. A larger message goes alone.
  static constexpr std::size_t series_batch_bytes = limits::send_bytes_max / 16;

  void fill_batch() {
    batch_.clear();
    positions_.clear();
    const QueueHandle& queue = *Access::handle(queue_);
    const std::uint64_t messages_max = batch_limit_for(queue, queue.max_messages, limits::batch_max);
    const std::uint64_t bytes_max = batch_limit_for(queue, queue.max_bytes, series_batch_bytes);
    std::size_t bytes = 0;
    for (; next_ < messages_.size() && batch_.size() < messages_max; ++next_) {
      Message& message = messages_[next_];
      if (Error error = refusal_of(message); error != errc::ok) {
        record(next_, message, std::move(error));
        continue;
      }
      bytes += size_of(message.body, message.options);
      bytes += message.options.reply_to.size() + message.options.correlation_id.size();
      if (bytes > bytes_max && !batch_.empty()) return;
      message.options.stop = stop_;
      batch_.push_back(std::move(message));
      positions_.push_back(next_);
    }
  }

  /// A batch would refuse an invalid message too, but name it by a position that the caller does not know.
  Error refusal_of(const Message& message) const {
    if (failed_batch_) return not_sent_after(*failed_batch_, "and its whole batch");
    const auto failed = failed_groups_.find(message.options.group_id);
    if (failed != failed_groups_.end()) return not_sent_after(failed->second, "of its group");
    return check_message(*Access::handle(queue_), message.body, message.options);
  }

  Error not_sent_after(std::size_t failed, std::string_view relation) const {
    const Error cause(results_[failed].error().code);
    const errc code = cause.happened() == Happened::no ? cause.code : errc::cancelled;
    return {code, fmt::format("not sent because message {} {} failed", failed, relation)};
  }

  void record_batch(const Result<SendResults>& sent) {
    if (!sent) {
      failed_batch_ = positions_.front();
      for (const std::size_t position : positions_) results_[position] = sent.error();
      return;
    }
    PEERQ_ASSERT(sent->size() == batch_.size());
    for (std::size_t i = 0; i < batch_.size(); ++i) record(positions_[i], batch_[i], (*sent)[i]);
  }

  void record(std::size_t position, const Message& message, Result<Sent> result) {
    const std::string& group = message.options.group_id;
    if (!result && Access::handle(queue_)->fifo && !group.empty())
      failed_groups_.try_emplace(group, position);
    results_[position] = std::move(result);
  }

  const Queue queue_;
  /// Those before `next_` have their result, or were moved to `batch_`.
  std::vector<Message> messages_;
  std::size_t next_ = 0;
  const std::stop_token stop_;
  UniqueFunction<void(Result<SendResults>)> answer_;
  SendResults results_;
  /// The batch in flight, and the position of each of its messages in `messages_`.
  std::vector<Message> batch_;
  std::vector<std::size_t> positions_;
  /// For each FIFO group that must not continue, the position of a message that failed.
  std::map<std::string, std::size_t> failed_groups_;
  /// The position of the first message of a batch that failed as a whole.
  std::optional<std::size_t> failed_batch_;
};

}  // namespace

void send_many(Queue queue, std::vector<Message> messages, std::stop_token stop,
               UniqueFunction<void(Result<SendResults>)> answer) {
  std::make_shared<BatchSeries>(std::move(queue), std::move(messages), std::move(stop), std::move(answer))
      ->send_next();
}

}  // namespace peerq::detail
