// Keeps a bridge's connection to its target, and the description of that target, up to date.

#include <algorithm>
#include <atomic>
#include <chrono>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "adapters/runtime/system_clock.hpp"
#include "api/node_state.hpp"
#include "api/open/client_dependencies.hpp"
#include "api/queue/outgoing.hpp"
#include "bridge/batch_sizer.hpp"
#include "bridge/destination.hpp"
#include "bridge/status_board.hpp"
#include "bridge/target.hpp"
#include "call/guard/exception_guard.hpp"
#include "remote/client/client.hpp"

namespace peerq::detail::bridging {
namespace {

/// The target's options may change at any time, so they are read again before a send if they are older than
/// this time plus this many round trips.
constexpr auto description_lifetime = std::chrono::seconds(5);
constexpr int description_round_trips = 20;
/// The most by which the time for a large message is multiplied after timeouts.
constexpr int large_message_patience_max = 16;

/// What the calls in flight share with the pump.
struct UploadProgress {
  /// The sum of the largest message of each batch in flight.
  std::atomic<std::uint64_t> indivisible_bytes{0};
  /// The time for those bytes is multiplied by this. It doubles with each timeout, and a success resets it.
  std::atomic<int> patience{1};
};

class ServerDestination final : public Destination {
 public:
  explicit ServerDestination(const BridgeOptions& options)
      : addresses_(options.addresses),
        name_(options.queue),
        device_(options.device),
        options_(options.client) {
    options_.call_timeout = options.timeout;
    if (options_.keep_alive == Milliseconds(0)) options_.keep_alive = limits::keep_alive_default;
  }

  Error prepare(const Queue& source, const std::stop_token& stop) override {
    const std::stop_callback on_stop(stop, [this] { abort(); });
    source_ = source;
    if (!is_connected()) {
      disconnect();
      // The ids make a repeat safe. A session would cost a round trip, and a second upload when it has
      // expired.
      const auto on_created = [this](const std::shared_ptr<remote::Client>& link) {
        link->forgo_session();
        adopt(link);
      };
      auto client = connect_client(addresses_, options_, on_created);
      if (!client) return std::move(client).error();
      client_.emplace(std::move(*client));
    }
    Error error = describe();
    if (error == errc::ok) round_trip_ = target_->round_trip();
    // A user that was removed and added again needs a new login.
    if (error == errc::permission_denied) disconnect();
    return error;
  }

  Error check_connection() const override {
    if (is_connected()) return {};
    return {errc::unreachable, "the connection to the target was lost"};
  }

  std::chrono::nanoseconds round_trip() const override { return round_trip_; }
  DestinationLimits current_limits() const override { return limits_; }

  void send(std::vector<BridgeMessage> batch, Answer answer) override {
    // No message is rejected because of a limit that has since been raised.
    const auto is_accepted = [this](const BridgeMessage& message) { return target_->accepts(message); };
    if (is_description_old() || !std::ranges::all_of(batch, is_accepted)) {
      if (const Error error = describe(); error != errc::ok)
        return answer(Confirmations(batch.size(), {.error = error, .was_sent = false}));
    }
    std::size_t largest = 0;
    for (const BridgeMessage& message : batch)
      largest = std::max(largest, size_of(message.body, message.attributes));
    bool is_repeat = false;
    if (batch.size() == 1 && largest >= probe_size.bytes)
      is_repeat = std::exchange(last_large_id_, batch.front().id) == batch.front().id;
    used_connection_ = link_->connection_id();
    uploads_->indivisible_bytes += largest;
    const Milliseconds timeout = current_timeout();
    const SteadyTime late_at = runtime::steady_now() + timeout * 9 / 10;
    auto confirmed = [uploads = uploads_, largest, late_at,
                      then = std::move(answer)](Confirmations results) mutable {
      uploads->indivisible_bytes -= largest;
      const Confirmation& first = results.front();
      if (first.fate == Fate::stored) uploads->patience = 1;
      if (state_after(first.error) == BridgeState::offline && runtime::steady_now() >= late_at)
        uploads->patience = std::min(2 * uploads->patience, large_message_patience_max);
      then(std::move(results));
    };
    target_->send(std::move(batch), {timeout, device_, is_repeat}, std::move(confirmed));
  }

  /// The bytes of a batch that has timed out would delay the next ones, unless the client has reconnected.
  void recover_from(const Error& failure) override {
    const bool has_moved = is_connected() && link_->connection_id() != used_connection_;
    if (state_after(failure) == BridgeState::offline && !has_moved) disconnect();
  }

  void close() override {
    disconnect();
    options_.transports.clear();  // ends their threads
  }

  void abort() override {
    std::unique_lock lock(mutex_);
    is_aborted_ = true;
    const auto link = link_;
    lock.unlock();
    if (link != nullptr) node::guarded(link->environment().guard.get(), [&] { link->abandon(); });
  }

 private:
  void adopt(std::shared_ptr<remote::Client> link) {
    std::unique_lock lock(mutex_);
    link_.swap(link);
    const bool is_aborted = is_aborted_;
    lock.unlock();
    if (is_aborted) abort();
  }

  bool is_connected() const { return client_ && link_->is_connected(); }
  bool is_description_old() const {
    return runtime::steady_now() - described_at_ >=
           description_lifetime + description_round_trips * round_trip_;
  }

  /// A message cannot be split, so a call gets extra time for the large ones in it and ahead of it.
  Milliseconds current_timeout() const {
    return options_.call_timeout +
           uploads_->patience.load() * time_on_slowest_link(uploads_->indivisible_bytes);
  }

  void disconnect() {
    last_large_id_.clear();
    target_.reset();
    // The bridge repeats what is unanswered, so the client's destructor need not wait for it.
    if (client_) Access::state(*client_)->abandon();
    client_.reset();
    adopt(nullptr);
  }

  Error describe() {
    used_connection_ = link_->connection_id();
    auto target = Target::open(*client_, name_, *source_, current_timeout());
    if (!target) return std::move(target).error();
    target_ = std::move(*target);
    round_trip_ = std::min(round_trip_, target_->round_trip());
    limits_ = target_->current_limits();
    described_at_ = runtime::steady_now();
    return {};
  }

  const std::vector<std::string> addresses_;
  const std::string name_;
  const std::string device_;
  ClientOptions options_;
  std::optional<Queue> source_;
  /// These two are set from a successful `prepare` until `recover_from`.
  std::optional<Client> client_;
  std::optional<Target> target_;
  DestinationLimits limits_;
  SteadyTime described_at_;
  std::chrono::nanoseconds round_trip_{0};
  const std::shared_ptr<UploadProgress> uploads_ = std::make_shared<UploadProgress>();
  /// The id of the last large message that was sent alone on this connection.
  std::string last_large_id_;
  /// The connection on which the last call began.
  std::uint64_t used_connection_ = 0;

  /// Guards the fields below. Only the pump changes `link_`, so it reads it without the lock.
  std::mutex mutex_;
  /// The inside of `client_`, or of the client that is connecting.
  std::shared_ptr<remote::Client> link_;
  bool is_aborted_ = false;
};

}  // namespace

std::unique_ptr<Destination> make_server_destination(const BridgeOptions& options) {
  return std::make_unique<ServerDestination>(options);
}

}  // namespace peerq::detail::bridging
