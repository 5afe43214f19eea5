// A custom transport for `pair://name` addresses. Each end of a socket pair has a thread that reads, writes
// and calls the handler. `main` runs the conformance suite that every transport must pass
// (docs/contributing/transports.md).

#include <fmt/format.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>
#include <peerq/port/framing.hpp>
#include <peerq/testkit/transport_conformance.hpp>
#include <set>
#include <thread>

namespace {

using namespace peerq;
using Clock = std::chrono::steady_clock;

/// One end of a socket pair. All I/O happens in `run`; other threads wake it through an eventfd.
class PairConnection final : public port::Connection {
 public:
  PairConnection(int socket, const port::ConnectionLimits& limits, const std::string& address)
      : socket_(socket), limits_(limits), frame_bytes_max_(limits.frame_bytes_max) {
    peer_.same_process = peer_.is_private = true;
    peer_.address = address;
  }
  PairConnection(const PairConnection&) = delete;
  PairConnection& operator=(const PairConnection&) = delete;
  ~PairConnection() override {
    ::close(socket_);
    ::close(wake_);
  }

  Result<void> send(std::span<const SharedBytes> parts) override {
    std::size_t size = 0;
    for (const auto& part : parts) size += part.size();
    if (size == 0) return errc::invalid_argument;
    const std::lock_guard lock(mutex_);
    if (end_reason_ || close_deadline_) return errc::closed;
    if (unsent_ + size > limits_.unsent_bytes_max) {
      wake();
      end_reason_ = errc::slow_consumer;
      return *end_reason_;
    }
    outgoing_.push_back(SharedBytes::copy(port::frame_head(size)));
    outgoing_.insert(outgoing_.end(), parts.begin(), parts.end());
    outgoing_.push_back(SharedBytes::copy(std::vector<std::byte>(port::padding_of(size))));
    unsent_ += size + port::frame_head_size + port::padding_of(size);
    backpressured_ = backpressured_ || unsent_ > limits_.unsent_bytes_low;
    wake();
    return Result<void>();
  }
  std::size_t unsent_bytes() const noexcept override { return unsent_; }
  void pause_reading() override { paused_ = true; }
  void resume_reading() override {
    paused_ = false;
    wake();
  }
  void allow_frames(std::size_t frame_bytes_max) override { frame_bytes_max_ = frame_bytes_max; }
  const port::PeerIdentity& peer() const noexcept override { return peer_; }
  void close() override {
    const std::lock_guard lock(mutex_);
    if (!close_deadline_) close_deadline_ = Clock::now() + std::chrono::seconds(5);
    wake();
  }
  void cancel() override { end(errc::closed); }

  /// Ends the connection. Only the first reason is reported.
  void end(const Error& reason) {
    const std::lock_guard lock(mutex_);
    if (!end_reason_) end_reason_ = reason;
    wake();
  }

  void run(port::ConnectionHandler& handler) {
    if (!ended()) handler.on_open();
    while (!ended()) {
      const bool wrote = write(handler);
      const bool read_some = read(handler);
      if (!wrote && !read_some) sleep();
    }
    ::shutdown(socket_, SHUT_RDWR);
    unsent_ = 0;
    handler.on_end(*end_reason_);
  }

 private:
  void wake() const { ::eventfd_write(wake_, 1); }

  bool ended() {
    const std::lock_guard lock(mutex_);
    if (!end_reason_ && close_deadline_ && Clock::now() > *close_deadline_) end_reason_ = errc::closed;
    return end_reason_.has_value();
  }

  void sleep() {
    std::unique_lock lock(mutex_);
    const bool reads = !paused_ || close_deadline_;
    const int events = (reads ? POLLIN : 0) | (outgoing_.empty() ? 0 : POLLOUT);
    const int timeout_ms = close_deadline_ ? 100 : -1;
    lock.unlock();
    pollfd polled[] = {{events == 0 ? -1 : socket_, static_cast<short>(events), 0}, {wake_, POLLIN, 0}};
    ::poll(polled, 2, timeout_ms);
    eventfd_t count = 0;
    ::eventfd_read(wake_, &count);
  }

  /// Writes from the first queued part. Returns whether it made progress.
  bool write(port::ConnectionHandler& handler) {
    std::unique_lock lock(mutex_);
    if (outgoing_.empty()) {
      if (close_deadline_) ::shutdown(socket_, SHUT_WR);
      return false;
    }
    const auto part = outgoing_.front().bytes().subspan(written_);
    const ssize_t count = ::send(socket_, part.data(), part.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (count < 0 && errno == EAGAIN) return false;
    if (count < 0) {
      // `read` reports the error.
      outgoing_.clear();
      written_ = unsent_ = 0;
      return false;
    }
    written_ += static_cast<std::size_t>(count);
    unsent_ -= static_cast<std::size_t>(count);
    if (written_ == outgoing_.front().size()) {
      outgoing_.pop_front();
      written_ = 0;
    }
    if (!backpressured_ || unsent_ > limits_.unsent_bytes_low) return true;
    backpressured_ = false;
    lock.unlock();
    handler.on_writable();
    return true;
  }

  /// Delivers the complete frames, then reads from the socket. Returns whether it made progress.
  bool read(port::ConnectionHandler& handler) {
    const auto closing = [this] {
      const std::lock_guard lock(mutex_);
      return close_deadline_.has_value();
    };
    while (!paused_ && !closing() && !ended()) {
      splitter_.allow_frames(frame_bytes_max_);
      auto frame = splitter_.next();
      if (!frame) {
        end(frame.error());
        return false;
      }
      if (!*frame) break;
      handler.on_frame(std::move(**frame));
    }
    const bool discard = closing();
    if (paused_ && !discard) return false;
    const auto buffer = splitter_.room();
    const ssize_t count = ::recv(socket_, buffer.data(), buffer.size(), MSG_DONTWAIT);
    if (count < 0 && errno == EAGAIN) return false;
    const bool complete = count == 0 && !splitter_.is_inside_frame();
    if (count <= 0) {
      end(discard || complete ? errc::closed : errc::unreachable);
      return false;
    }
    if (!discard) splitter_.filled(static_cast<std::size_t>(count));
    return true;
  }

  const int socket_;
  const int wake_ = ::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  const port::ConnectionLimits limits_;
  port::PeerIdentity peer_;
  std::atomic<std::size_t> frame_bytes_max_;
  std::atomic<std::size_t> unsent_{0};
  std::atomic<bool> paused_{false};
  port::FrameSplitter splitter_{0};  // used only by `run`

  std::mutex mutex_;  // guards the members below
  std::deque<SharedBytes> outgoing_;
  std::size_t written_ = 0;  // bytes already sent of the first part
  bool backpressured_ = false;
  std::optional<Clock::time_point> close_deadline_;
  std::optional<Error> end_reason_;
};

/// The listener bound to an address.
struct Binding {
  std::mutex accepting;
  port::Acceptor acceptor;
  port::ListenOptions options;
  std::atomic<std::size_t> connections{0};

  std::shared_ptr<port::ConnectionHandler> accept(std::shared_ptr<port::Connection> connection) {
    const std::lock_guard lock(accepting);
    if (!acceptor || connections >= options.connections_max) return nullptr;
    auto handler = acceptor(std::move(connection));
    if (handler == nullptr) return nullptr;
    ++connections;  // decremented when the handler is released
    return {handler.get(), [this, handler](auto*) mutable {
              handler = nullptr;
              --connections;
            }};
  }
};

struct Registry {
  std::mutex mutex;
  std::map<std::string, std::shared_ptr<Binding>> bindings;
};

struct PairListener final : port::Listener {
  PairListener(std::shared_ptr<Registry> in, std::string at) : registry(std::move(in)), name(std::move(at)) {}
  ~PairListener() override {
    std::unique_lock lock(registry->mutex);
    const auto binding = registry->bindings.extract(name).mapped();
    lock.unlock();
    const std::lock_guard accepting(binding->accepting);
    binding->acceptor = {};
  }
  const std::string& address() const noexcept override { return name; }

  std::shared_ptr<Registry> registry;
  std::string name;
};

class PairTransport final : public port::Transport {
 public:
  ~PairTransport() override {
    std::unique_lock lock(mutex_);
    for (const auto& connection : connections_) connection->cancel();
    changed_.wait(lock, [this] { return connections_.empty(); });
  }

  bool has_scheme(std::string_view scheme) const noexcept override { return scheme == "pair"; }

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    if (!address.starts_with("pair://")) return errc::invalid_argument;
    const std::lock_guard lock(registry_->mutex);
    auto& binding = registry_->bindings[address];
    if (binding != nullptr) return errc::in_use;
    binding = std::make_shared<Binding>();
    binding->options = options;
    binding->acceptor = std::move(acceptor);
    return std::unique_ptr<port::Listener>(std::make_unique<PairListener>(registry_, address));
  }

  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    const int socket = connect(address);
    const auto connection = std::make_shared<PairConnection>(socket, options.limits, address);
    if (socket < 0)
      connection->end(address.starts_with("pair://") ? errc::unreachable : errc::invalid_argument);
    start(connection, [handler = std::move(handler)](const auto&) { return handler; });
    return make_handle(connection);
  }

  /// Creates a socket pair, gives one end to the listener and returns the other. Returns -1 on failure.
  int connect(const std::string& address) {
    std::unique_lock lock(registry_->mutex);
    const auto found = registry_->bindings.find(address);
    int ends[2];
    if (found == registry_->bindings.end() || ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
      return -1;
    const auto binding = found->second;
    lock.unlock();
    start(std::make_shared<PairConnection>(ends[1], binding->options.limits, address),
          [binding](const auto& connection) { return binding->accept(make_handle(connection)); });
    return ends[0];
  }

 private:
  /// Returns a pointer that cancels the connection when its last copy is destroyed.
  static std::shared_ptr<port::Connection> make_handle(const std::shared_ptr<PairConnection>& connection) {
    return {connection.get(),
            [connection = connection](auto*) mutable { std::exchange(connection, nullptr)->cancel(); }};
  }

  /// Starts a thread that runs until the connection ends.
  template <class GetHandler>
  void start(const std::shared_ptr<PairConnection>& connection, GetHandler get_handler) {
    const std::lock_guard lock(mutex_);
    connections_.insert(connection);
    std::thread([this, connection, get_handler = std::move(get_handler)]() mutable {
      if (auto handler = get_handler(connection)) connection->run(*handler);
      {
        auto done = std::move(get_handler);
      }  // releases the handler
      const std::lock_guard exit_lock(mutex_);
      connections_.erase(connection);
      changed_.notify_all();
    }).detach();
  }

  const std::shared_ptr<Registry> registry_ = std::make_shared<Registry>();
  std::mutex mutex_;
  std::condition_variable changed_;
  std::set<std::shared_ptr<PairConnection>> connections_;
};

/// Lets the suite send malformed bytes to a listener.
struct Raw final : testkit::RawStream {
  explicit Raw(int end) : socket(end) {}
  ~Raw() override { ::close(socket); }
  bool write(Bytes bytes) override { return ::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL) >= 0; }
  std::size_t read(std::span<std::byte> buffer) override {
    return static_cast<std::size_t>(std::max<ssize_t>(::recv(socket, buffer.data(), buffer.size(), 0), 0));
  }
  int socket;
};

struct Subject final : testkit::TransportSubject {
  port::Transport& listening() override { return transport; }
  std::string address() override { return fmt::format("pair://{}", ++addresses); }
  std::size_t connects() const override { return 2'000; }  // each connection needs two threads
  std::unique_ptr<testkit::RawStream> connect_raw(const std::string& address) override {
    return std::make_unique<Raw>(transport.connect(address));
  }
  PairTransport transport;
  int addresses = 0;
};

}  // namespace

int main() {
  int failed = 0;
  for (const auto& test : testkit::transport_cases()) {
    const auto failure = test.run([] { return std::make_unique<Subject>(); });
    if (!failure) continue;
    fmt::print("failed: {}: {}\n", test.name, *failure);
    ++failed;
  }
  fmt::print("{} cases, {} failed\n", testkit::transport_cases().size(), failed);
  return failed == 0 ? 0 : 1;
}
