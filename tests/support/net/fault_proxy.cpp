#include "support/net/fault_proxy.hpp"

#include <array>
#include <atomic>
#include <boost/asio/buffer.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>
#include <chrono>
#include <future>
#include <limits>
#include <thread>
#include <utility>
#include <vector>

namespace peerq::test {

namespace asio = boost::asio;
using Tcp = asio::ip::tcp;
using SystemError = boost::system::error_code;

namespace {

constexpr std::size_t all_bytes = std::numeric_limits<std::size_t>::max();

}  // namespace

/// All of it but the counter belongs to the proxy's thread.
struct FaultProxy::State {
  explicit State(std::uint16_t port) : server(asio::ip::address_v4::loopback(), port) {}

  void accept();
  void for_each(const std::function<void(Pair&)>& action);

  asio::io_context context;
  asio::executor_work_guard<asio::io_context::executor_type> work{context.get_executor()};
  const Tcp::endpoint server;
  Tcp::acceptor acceptor{context, {asio::ip::address_v4::loopback(), 0}};
  std::vector<std::weak_ptr<Pair>> pairs;
  Network network = Network::healthy;
  std::size_t cut = all_bytes;
  /// The value of `bytes_to_server` at which the network becomes `one_way`.
  std::size_t one_way_at = all_bytes;
  /// 0 means no limit.
  std::size_t bytes_per_second = 0;
  std::atomic<std::size_t> bytes_to_server{0};
  std::thread thread;
};

/// A client's connection, and the one made for it to the server. Lives as long as something is awaited on it.
class FaultProxy::Pair : public std::enable_shared_from_this<Pair> {
 public:
  Pair(State& state, Tcp::socket client)
      : state_(state), client_(std::move(client)), server_(state.context), left_(state.cut) {}

  void start() {
    server_.async_connect(state_.server, [self = shared_from_this()](const SystemError& error) {
      if (error) return self->reset();
      if (self->left_ == 0) return self->end();
      self->client_.set_option(Tcp::no_delay(true));
      self->server_.set_option(Tcp::no_delay(true));
      self->read(self->requests_);
      self->read(self->answers_);
    });
  }

  /// The network has changed.
  void go_on() {
    pass(requests_);
    pass(answers_);
  }

  // NOLINTBEGIN(bugprone-unused-return-value): Asio also returns the error that it stores
  void end() {
    SystemError ignored;
    client_.close(ignored);
    server_.close(ignored);
  }

  void reset() {
    SystemError ignored;
    for (Tcp::socket* const socket : {&client_, &server_})
      socket->set_option(asio::socket_base::linger(true, 0), ignored);
    end();
  }
  // NOLINTEND(bugprone-unused-return-value)

 private:
  struct Way {
    Tcp::socket& from;
    Tcp::socket& to;
    std::array<std::byte, 16 * 1024> room;
    /// What came and has not gone: so many bytes, or the end.
    bool waits = false;
    std::size_t count = 0;
    bool is_over = false;
  };

  bool is_open(const Way& way) const {
    if (state_.network == Network::one_way) return &way == &requests_;
    return state_.network != Network::black_hole;
  }

  void read(Way& way) {
    way.from.async_read_some(asio::buffer(way.room),
                             [self = shared_from_this(), &way](const SystemError& error, std::size_t count) {
                               way.count = count;
                               way.is_over = static_cast<bool>(error);
                               self->delay(way);
                             });
  }

  /// Holds back what has come for as long as it would take at the rate limit.
  void delay(Way& way) {
    const auto arrive = [self = shared_from_this(), &way] {
      way.waits = true;
      self->pass(way);
    };
    if (state_.bytes_per_second == 0) return arrive();
    const std::chrono::microseconds time(way.count * 1'000'000 / state_.bytes_per_second);
    const auto timer = std::make_shared<asio::steady_timer>(state_.context, time);
    timer->async_wait([timer, arrive](const SystemError&) { arrive(); });
  }

  void pass(Way& way) {
    if (!way.waits || !is_open(way)) return;
    way.waits = false;
    if (way.is_over) return pass_end(way);
    std::size_t count = way.count;
    if (&way == &requests_) {
      count = std::min(count, left_);
      left_ -= count;
      state_.bytes_to_server += count;
      if (state_.bytes_to_server >= state_.one_way_at) {
        state_.network = Network::one_way;
        state_.one_way_at = all_bytes;
      }
    }
    asio::async_write(way.to, asio::buffer(way.room, count),
                      [self = shared_from_this(), &way](const SystemError& error, std::size_t) {
                        if (error || self->left_ == 0) return self->end();
                        self->read(way);
                      });
  }

  /// One side has nothing more to say; the other may.
  void pass_end(Way& way) {
    SystemError ignored;
    way.to.shutdown(Tcp::socket::shutdown_send, ignored);  // NOLINT(bugprone-unused-return-value)
    if (requests_.is_over && answers_.is_over) end();
  }

  State& state_;
  Tcp::socket client_;
  Tcp::socket server_;
  /// Bytes that still go to the server.
  std::size_t left_;
  Way requests_{client_, server_, {}};
  Way answers_{server_, client_, {}};
};

void FaultProxy::State::accept() {
  acceptor.async_accept([this](const SystemError& error, Tcp::socket client) {
    if (error) return;
    const auto pair = std::make_shared<Pair>(*this, std::move(client));
    if (network == Network::refusing) {
      pair->reset();
    } else {
      std::erase_if(pairs, [](const auto& former) { return former.expired(); });
      pairs.push_back(pair);
      pair->start();
    }
    accept();
  });
}

void FaultProxy::State::for_each(const std::function<void(Pair&)>& action) {
  for (const auto& weak : pairs) {
    if (const auto pair = weak.lock()) action(*pair);
  }
}

FaultProxy::FaultProxy(const std::string& server) {
  const std::size_t port_at = server.rfind(':') + 1;
  state_ = std::make_unique<State>(static_cast<std::uint16_t>(std::stoi(server.substr(port_at))));
  address_ = server.substr(0, port_at) + std::to_string(state_->acceptor.local_endpoint().port());
  state_->accept();
  state_->thread = std::thread([this] { state_->context.run(); });
}

FaultProxy::~FaultProxy() {
  state_->context.stop();
  state_->thread.join();
}

void FaultProxy::run(const std::function<void()>& task) {
  std::promise<void> done;
  asio::post(state_->context, [&] {
    task();
    done.set_value();
  });
  done.get_future().get();
}

void FaultProxy::become(Network network) {
  run([&] {
    state_->network = network;
    state_->for_each([&](Pair& pair) {
      if (network == Network::refusing) {
        pair.reset();
      } else {
        pair.go_on();
      }
    });
  });
}

void FaultProxy::reset() {
  run([&] { state_->for_each([](Pair& pair) { pair.reset(); }); });
}

void FaultProxy::cut_after(std::size_t bytes) {
  run([&] { state_->cut = bytes; });
}

void FaultProxy::lose_answers_after(std::size_t bytes) {
  run([&] { state_->one_way_at = state_->bytes_to_server + bytes; });
}

void FaultProxy::limit_rate(std::size_t bytes_per_second) {
  run([&] { state_->bytes_per_second = bytes_per_second; });
}

std::size_t FaultProxy::bytes_to_server() const noexcept { return state_->bytes_to_server; }

}  // namespace peerq::test
