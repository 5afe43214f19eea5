// The in-process transport: listeners and dialling. link.hpp implements the connections.

#include <atomic>
#include <limits>
#include <map>
#include <mutex>
#include <utility>

#include "link.hpp"
#include "os/listeners.hpp"
#include "os/uncancellable.hpp"
#include "peerq/transports/inproc.hpp"

namespace peerq::inproc {

namespace {

constexpr std::string_view address_prefix = "inproc://";

bool is_address(std::string_view text) noexcept {
  return text.starts_with(address_prefix) && text.size() > address_prefix.size();
}

Error invalid_address(const std::string& address) {
  return {errc::invalid_argument, "invalid address \"" + address + "\"; use inproc://NAME"};
}

/// The user's handle for one side of a link.
class Handle final : public port::Connection {
 public:
  Handle(std::shared_ptr<Link> link, Role side) noexcept : link_(std::move(link)), role_(side) {}
  Handle(const Handle&) = delete;
  Handle& operator=(const Handle&) = delete;
  ~Handle() override { link_->close(role_, true); }

  Result<void> send(std::span<const SharedBytes> parts) override { return link_->send(role_, parts); }
  std::size_t unsent_bytes() const noexcept override { return link_->unsent_bytes(role_); }
  void pause_reading() override { link_->pause(role_, true); }
  void resume_reading() override { link_->pause(role_, false); }
  void allow_frames(std::size_t size) override { link_->allow_frames(role_, size); }
  const port::PeerIdentity& peer() const noexcept override { return link_->peer(); }
  void close() override { link_->close(role_, false); }
  void cancel() override { link_->close(role_, true); }

 private:
  std::shared_ptr<Link> link_;
  Role role_;
};

/// Accepts the connections to one address. **Thread** any.
class ListenerState {
 public:
  ListenerState(const port::ListenOptions& options, port::Acceptor acceptor)
      : options_(options), acceptor_(std::move(acceptor)) {}

  /// Offers the link to the acceptor. **Thread** the task runner.
  void accept(const std::shared_ptr<Link>& link) {
    const std::lock_guard lock(mutex_);
    if (!acceptor_) return link->fail(errc::unreachable);
    if (connections_count_->load() >= options_.connections_max) {
      return link->fail(Error(errc::unreachable, "the server has reached its limit of " +
                                                     std::to_string(options_.connections_max) +
                                                     " connections"));
    }
    if (!link->prepare(options_.limits)) return;
    const auto connection = std::make_shared<Handle>(link, Role::server);
    // Nothing may throw once there is a handler, or it would never receive `on_end`.
    auto slot = acquire_slot();
    auto handler = acceptor_(connection);
    if (handler == nullptr) return link->fail(errc::peer_rejected);
    link->open(std::move(handler), std::move(slot));
  }

  /// Stops accepting, and waits for a running acceptor to return.
  void close() {
    const std::lock_guard lock(mutex_);
    acceptor_ = {};
  }

 private:
  std::shared_ptr<void> acquire_slot() {
    connections_count_->fetch_add(1);
    return {nullptr, [count = connections_count_](void*) { count->fetch_sub(1); }};
  }

  const port::ListenOptions options_;
  /// Guards `acceptor_`, and is held while it runs.
  std::mutex mutex_;
  port::Acceptor acceptor_;
  /// The number of slots held; at most `connections_max`. Shared, because links may outlive the listener.
  std::shared_ptr<std::atomic<std::size_t>> connections_count_ =
      std::make_shared<std::atomic<std::size_t>>(0);
};

/// The listeners by address. It is shared, because listeners may outlive the transport.
class ListenerRegistry {
 public:
  bool add(const std::string& address, const std::shared_ptr<ListenerState>& listener) {
    const std::lock_guard lock(mutex_);
    return listeners_.emplace(address, listener).second;
  }
  void remove(const std::string& address) {
    const std::lock_guard lock(mutex_);
    listeners_.erase(address);
  }
  std::shared_ptr<ListenerState> find(const std::string& address) {
    const std::lock_guard lock(mutex_);
    const auto found = listeners_.find(address);
    return found == listeners_.end() ? nullptr : found->second;
  }
  /// Removes and returns any listener, or returns null if there is none.
  std::shared_ptr<ListenerState> take_any() {
    const std::lock_guard lock(mutex_);
    return listeners_.empty() ? nullptr : std::move(listeners_.extract(listeners_.begin()).mapped());
  }

 private:
  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<ListenerState>> listeners_;
};

class InprocTransport final : public port::Transport {
 public:
  explicit InprocTransport(const InprocOptions& options) : runner_(make_task_runner(options.executor)) {}

  ~InprocTransport() override {
    for (auto listener = registry_->take_any(); listener != nullptr; listener = registry_->take_any())
      listener->close();
    for_each_link(&Link::shut_down);
    runner_->finish();
    for_each_link(&Link::release_handlers);
  }

  bool has_scheme(std::string_view scheme) const noexcept override { return scheme == "inproc"; }

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    if (!is_address(address)) return invalid_address(address);
    auto listener = std::make_shared<ListenerState>(options, std::move(acceptor));
    if (!registry_->add(address, listener))
      return Error(errc::in_use, "cannot listen on " + address + ": another server is listening there");
    return os::make_listener(address, [registry = registry_, listener = std::move(listener), address] {
      registry->remove(address);
      listener->close();
    });
  }

  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    auto link = std::make_shared<Link>(runner_, address, options.limits, std::move(handler));
    track(link);
    auto connection = std::make_shared<Handle>(link, Role::client);
    runner_->post([registry = registry_, link = std::move(link), address] {
      try {
        if (!is_address(address)) return link->fail(invalid_address(address));
        const auto listener = registry->find(address);
        if (listener == nullptr)
          return link->fail(Error(errc::unreachable, "no server is listening on " + address));
        listener->accept(link);
      } catch (...) {
        link->fail(errc::unreachable);
      }
    });
    return connection;
  }

 private:
  void track(const std::shared_ptr<Link>& link) {
    const std::lock_guard lock(mutex_);
    // Remove expired links whenever the list has doubled.
    if (links_.size() >= prune_at_) {
      std::erase_if(links_, [](const auto& weak) { return weak.expired(); });
      prune_at_ = std::max(prune_at_min, 2 * links_.size());
    }
    links_.push_back(link);
  }

  /// Does not allocate, because the destructor calls it. A handler may dial meanwhile, which only appends.
  void for_each_link(void (Link::*action)()) {
    std::unique_lock lock(mutex_);
    prune_at_ = std::numeric_limits<std::size_t>::max();
    for (std::size_t i = 0, count = links_.size(); i < count; ++i) {
      auto link = links_[i].lock();
      lock.unlock();
      if (link != nullptr) (std::exchange(link, nullptr).get()->*action)();
      lock.lock();
    }
  }

  static constexpr std::size_t prune_at_min = 64;

  const std::shared_ptr<TaskRunner> runner_;
  const std::shared_ptr<ListenerRegistry> registry_ = std::make_shared<ListenerRegistry>();
  std::mutex mutex_;
  /// In dial order, so that shutdown is deterministic in a simulation.
  std::vector<std::weak_ptr<Link>> links_;
  std::size_t prune_at_ = prune_at_min;
};

}  // namespace

}  // namespace peerq::inproc

namespace peerq {

std::shared_ptr<port::Transport> make_inproc_transport(const InprocOptions& options) {
  return os::make_uncancellable<inproc::InprocTransport>(options);
}

}  // namespace peerq
