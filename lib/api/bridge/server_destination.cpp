// Keeps a bridge's connection to its target, and the description of that target, up to date.

#include <algorithm>
#include <chrono>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "api/bridge/destination.hpp"
#include "api/bridge/status_board.hpp"
#include "api/bridge/target.hpp"
#include "api/open/client_dependencies.hpp"
#include "call/guard/exception_guard.hpp"
#include "remote/client/client.hpp"
#include "runtime/system_clock.hpp"

namespace peerq::detail::bridging {
namespace {

/// The target's options may change at any time, so they are read again after this long.
constexpr auto description_lifetime = std::chrono::seconds(5);
/// Closing ends the client's session at the server, which is not worth a longer wait.
constexpr Milliseconds target_close_time{500};

class ServerDestination final : public Destination {
 public:
  explicit ServerDestination(const BridgeOptions& options)
      : addresses_(options.addresses), name_(options.queue), options_(options.client) {
    options_.call_timeout = options.timeout;
    if (options_.keep_alive == Milliseconds(0)) options_.keep_alive = limits::keep_alive_default;
  }

  Error prepare(const Queue& source, const std::stop_token& stop) override {
    const std::stop_callback on_stop(stop, [this] { abort(); });
    source_ = source;
    if (!is_connected()) {
      disconnect();
      auto client = connect_client(addresses_, options_, [this](const auto& link) { adopt(link); });
      if (!client) return std::move(client).error();
      client_.emplace(std::move(*client));
    }
    return describe();
  }

  Error poll(bool is_idle, const std::stop_token& stop) override {
    if (!is_connected()) return {errc::unreachable, "the connection to the target was lost"};
    if (!is_idle || !is_description_old()) return {};
    const std::stop_callback on_stop(stop, [this] { abort(); });
    return describe();
  }

  DestinationLimits current_limits() const override { return limits_; }

  void send(std::vector<BridgeMessage> batch, Answer answer) override {
    // No message is rejected because of a limit that has since been raised.
    const auto is_accepted = [this](const BridgeMessage& message) { return target_->accepts(message); };
    if (is_description_old() || !std::ranges::all_of(batch, is_accepted)) {
      if (const Error error = describe(); error != errc::ok)
        return answer(Confirmations(batch.size(), {.error = error}));
    }
    target_->send(std::move(batch), options_.call_timeout, std::move(answer));
  }

  /// The bytes of a batch that has timed out would delay the next ones. A user that was removed and added
  /// again needs a new login.
  void recover_from(const Error& failure) override {
    if (state_after(failure) == BridgeState::offline) disconnect();
    if (failure == errc::permission_denied) log_out();
  }

  void close() override {
    log_out();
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
  bool is_description_old() const { return runtime::steady_now() >= described_at_ + description_lifetime; }

  void log_out() {
    if (is_connected()) (void)client_->close(target_close_time);
    disconnect();
  }

  void disconnect() {
    target_.reset();
    client_.reset();
    adopt(nullptr);
  }

  Error describe() {
    auto target = Target::open(*client_, name_, *source_);
    if (!target) return std::move(target).error();
    target_ = std::move(*target);
    limits_ = target_->current_limits();
    described_at_ = runtime::steady_now();
    return {};
  }

  const std::vector<std::string> addresses_;
  const std::string name_;
  ClientOptions options_;
  std::optional<Queue> source_;
  /// These two are set from a successful `prepare` until `recover_from`.
  std::optional<Client> client_;
  std::optional<Target> target_;
  DestinationLimits limits_;
  SteadyTime described_at_;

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
