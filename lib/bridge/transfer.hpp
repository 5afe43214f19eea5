#pragma once
// Moves batches from an open source to a prepared destination, until something fails or the bridge stops.
//
// Each receive is one batch. A FIFO group delivers nothing while it has a message in flight (S43), so it is
// in only one of the batches in flight, and these may succeed or fail in any order. Only the full batch
// of a failing function is gathered from several receives, because each must fit the link to its source.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <vector>

#include "bridge/attempts.hpp"
#include "bridge/batch_sizer.hpp"
#include "bridge/destination.hpp"
#include "bridge/mailbox.hpp"
#include "bridge/source.hpp"
#include "bridge/status_board.hpp"

namespace peerq::detail::bridging {

/// What the successive transfers of a bridge share.
struct TransferContext {
  std::shared_ptr<Mailbox> mailbox;
  Destination& destination;
  StatusBoard& board;
  /// For the destination, and for the link from a remote source.
  BatchSizer sizer;
  BatchSizer downloads;
  Attempts attempts;
  /// The final answers for messages that were offered without a lease. They are not sent again.
  std::map<MessageId, Confirmation> answered = {};
  /// The messages that the last transfer could not reject on a full disk, or that no subscriber matched.
  /// Batches are larger by this much, so that the messages behind them still leave.
  BatchSize stuck = {};
  /// A large message of a remote source that the destination has turned down. It stays leased between two
  /// transfers, so that it is not downloaded again.
  std::optional<Delivery> kept = {};
};

/// Tells the sizer what became of a batch.
void note_results(BatchSizer& sizer, const BatchSize& size, SteadyTime began, const Confirmations& results);

struct TransferResult {
  bool has_forwarded = false;
  /// The destination has asked for a retry.
  bool was_turned_down = false;
  /// False if a stopping bridge has given up on calls in flight.
  bool is_settled = true;
  /// How long the source had no message for it at first.
  std::chrono::nanoseconds waited{0};
};

/// **Thread** the pump's.
class Transfer {
 public:
  Transfer(TransferContext& context, const Source& source);
  ~Transfer() { receives_.request_stop(); }
  Transfer(const Transfer&) = delete;
  Transfer& operator=(const Transfer&) = delete;

  /// Returns when no call is in flight any more.
  TransferResult run();

 private:
  /// Returns a completion handler that runs `handle` on the pump's thread.
  template <class Handle>
  auto on_pump(Handle handle);

  bool is_ending() const noexcept { return has_failed_ || context_.mailbox->is_stopping(); }
  bool is_settled() const noexcept { return receiving_ + sending_ + settling_ == 0; }
  void fail(const Error& error, Cure cure = Cure::progress);
  BatchSize next_size() const;
  bool may_receive() const;
  void receive_more();
  void on_received(Result<Arrival> received);
  void note_download(const Arrival& arrival);
  void settle_answered(LeasedBatch& batch);
  bool is_gathering() const noexcept { return source_.is_remote() && context_.sizer.wants_full_batch(); }
  void gather(LeasedBatch batch);
  void send_gathered();
  void return_expired(LeasedBatch& batch);
  void send(LeasedBatch batch);
  void on_confirmed(const LeasedBatch& batch, const Confirmations& results, BatchSize size, SteadyTime began);
  void settle(const LeasedBatch& batch, const Confirmations& results, SteadyTime began);
  bool should_keep(const LeasedBatch& batch, const Confirmations& results) const;
  void note_stuck(const Delivery& delivery);
  void erase(const std::vector<Delivery>& deliveries);
  void reject(const Delivery& delivery, const Error& reason);
  void release(const std::vector<Delivery>& deliveries, std::span<const std::size_t> maybe_arrived = {});

  TransferContext& context_;
  const Source& source_;
  const BatchSize extra_size_;
  /// When the first message was leased.
  SteadyTime first_lease_at_ = SteadyTime::never();
  /// The message that the last transfer had kept.
  std::optional<MessageId> adopted_;
  /// The next batch, while it waits for the messages of a further receive.
  LeasedBatch gathered_;
  /// Cancels the receives that wait.
  std::stop_source receives_;
  /// The calls in flight.
  std::uint32_t receiving_ = 0;
  std::uint32_t sending_ = 0;
  std::uint32_t settling_ = 0;
  /// The size of the batches that `sending_` counts.
  std::uint64_t sending_bytes_ = 0;
  /// The last batch from a remote source was as large as allowed, so more messages are probably waiting.
  bool has_backlog_ = false;
  /// No receive may begin until the batches in flight are settled.
  bool must_settle_first_ = false;
  bool has_failed_ = false;
  TransferResult result_;
};

}  // namespace peerq::detail::bridging
