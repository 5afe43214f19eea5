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

constexpr std::string_view scheme_mark = "inproc://";

bool is_address(std::string_view text) noexcept {
  return text.starts_with(scheme_mark) && text.size() > scheme_mark.size();
}

Error invalid_address(const std::string& address) {
  return {errc::invalid_argument, "invalid address \"" + address + "\"; use inproc://NAME"};
}

/// The user's handle for one side of a link.
class Handle final : public port::Connection {
 public:
  Handle(std::shared_ptr<Link> link, SideName side) noexcept : link_(std::move(link)), side_(side) {}
  Handle(const Handle&) = delete;
  Handle& operator=(const Handle&) = delete;
  ~Handle() override { link_->close(side_, true); }

  Result<void> send(std::span<const SharedBytes> parts) override { return link_->send(side_, parts); }
  std::size_t unsent_bytes() const noexcept override { return link_->unsent_bytes(side_); }
  void pause_reading() override { link_->pause(side_, true); }
  void resume_reading() override { link_->pause(side_, false); }
  void allow_frames(std::size_t size) override { link_->allow_frames(side_, size); }
  const port::PeerIdentity& peer() const noexcept override { return link_->peer(); }
  void close() override { link_->close(side_, false); }
  void cancel() override { link_->close(side_, true); }

 private:
  std::shared_ptr<Link> link_;
  SideName side_;
};

/// Accepts the connections to one address. **Thread** any.
class Host {
 public:
  Host(const port::ListenOptions& options, port::Acceptor acceptor)
      : options_(options), acceptor_(std::move(acceptor)) {}

  /// Offers the link to the acceptor. **Thread** the task runner.
  void accept(const std::shared_ptr<Link>& link) {
    const std::lock_guard lock(accepting_);
    if (!acceptor_) return link->fail(errc::unreachable);
    if (places_->load() >= options_.connections_max) {
      return link->fail(Error(errc::unreachable, "the server has reached its limit of " +
                                                     std::to_string(options_.connections_max) +
                                                     " connections"));
    }
    if (!link->prepare(options_.limits)) return;
    const auto connection = std::make_shared<Handle>(link, SideName::listening);
    auto handler = acceptor_(connection);
    if (handler == nullptr) return link->fail(errc::peer_rejected);
    link->open(std::move(handler), take_place());
  }

  /// Stops accepting, and waits for a running acceptor to return.
  void close() {
    const std::lock_guard lock(accepting_);
    acceptor_ = {};
  }

 private:
  std::shared_ptr<void> take_place() {
    places_->fetch_add(1);
    return {nullptr, [places = places_](void*) { places->fetch_sub(1); }};
  }

  const port::ListenOptions options_;
  /// Guards `acceptor_`, and is held while it runs.
  std::mutex accepting_;
  port::Acceptor acceptor_;
  /// The number of slots held; at most `connections_max`. Shared, because links may outlive the listener.
  std::shared_ptr<std::atomic<std::size_t>> places_ = std::make_shared<std::atomic<std::size_t>>(0);
};

/// The listeners by address. It is shared, because listeners may outlive the transport.
class Names {
 public:
  bool add(const std::string& address, const std::shared_ptr<Host>& host) {
    const std::lock_guard lock(mutex_);
    return hosts_.emplace(address, host).second;
  }
  void remove(const std::string& address) {
    const std::lock_guard lock(mutex_);
    hosts_.erase(address);
  }
  std::shared_ptr<Host> find(const std::string& address) {
    const std::lock_guard lock(mutex_);
    const auto found = hosts_.find(address);
    return found == hosts_.end() ? nullptr : found->second;
  }
  /// Removes and returns any listener, or returns null if there is none.
  std::shared_ptr<Host> take_any() {
    const std::lock_guard lock(mutex_);
    return hosts_.empty() ? nullptr : std::move(hosts_.extract(hosts_.begin()).mapped());
  }

 private:
  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<Host>> hosts_;
};

class InprocTransport final : public port::Transport {
 public:
  explicit InprocTransport(const InprocOptions& options) : lane_(make_lane(options.executor)) {}

  ~InprocTransport() override {
    for (auto host = names_->take_any(); host != nullptr; host = names_->take_any()) host->close();
    for_each_link(&Link::shut_down);
    lane_->finish();
    for_each_link(&Link::abandon);
  }

  bool has_scheme(std::string_view scheme) const noexcept override { return scheme == "inproc"; }

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    if (!is_address(address)) return invalid_address(address);
    auto host = std::make_shared<Host>(options, std::move(acceptor));
    if (!names_->add(address, host))
      return Error(errc::in_use, "cannot listen on " + address + ": another server is listening there");
    return os::make_listener(address, [names = names_, host = std::move(host), address] {
      names->remove(address);
      host->close();
    });
  }

  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    auto link = std::make_shared<Link>(lane_, address, options.limits, std::move(handler));
    remember(link);
    auto connection = std::make_shared<Handle>(link, SideName::dialling);
    lane_->post([names = names_, link = std::move(link), address] {
      try {
        if (!is_address(address)) return link->fail(invalid_address(address));
        const auto host = names->find(address);
        if (host == nullptr)
          return link->fail(Error(errc::unreachable, "no server is listening on " + address));
        host->accept(link);
      } catch (...) {
        link->fail(errc::unreachable);
      }
    });
    return connection;
  }

 private:
  void remember(const std::shared_ptr<Link>& link) {
    const std::lock_guard lock(mutex_);
    // Remove expired links whenever the list has doubled.
    if (links_.size() >= forget_at_) {
      std::erase_if(links_, [](const auto& weak) { return weak.expired(); });
      forget_at_ = std::max(forget_at_min, 2 * links_.size());
    }
    links_.push_back(link);
  }

  /// Does not allocate, because the destructor calls it. A handler may dial meanwhile, which only appends.
  void for_each_link(void (Link::*action)()) {
    std::unique_lock lock(mutex_);
    forget_at_ = std::numeric_limits<std::size_t>::max();
    for (std::size_t i = 0, count = links_.size(); i < count; ++i) {
      auto link = links_[i].lock();
      lock.unlock();
      if (link != nullptr) (std::exchange(link, nullptr).get()->*action)();
      lock.lock();
    }
  }

  static constexpr std::size_t forget_at_min = 64;

  const std::shared_ptr<Lane> lane_;
  const std::shared_ptr<Names> names_ = std::make_shared<Names>();
  std::mutex mutex_;
  /// In dial order, so that shutdown is deterministic in a simulation.
  std::vector<std::weak_ptr<Link>> links_;
  std::size_t forget_at_ = forget_at_min;
};

}  // namespace

}  // namespace peerq::inproc

namespace peerq {

std::shared_ptr<port::Transport> make_inproc_transport(const InprocOptions& options) {
  return os::make_uncancellable<inproc::InprocTransport>(options);
}

}  // namespace peerq
