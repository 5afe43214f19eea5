// Shared memory as a transport: the parts put together.

#include "transport.hpp"

#include <unistd.h>

#include <algorithm>
#include <new>

#include "dial.hpp"
#include "listening.hpp"
#include "memory.hpp"
#include "os/listeners.hpp"
#include "os/resource_limits.hpp"
#include "os/uncancellable.hpp"

namespace peerq::shm {

namespace {

class ShmTransport final : public port::Transport {
 public:
  ShmTransport(const ShmOptions& options, Users users)
      : ring_bytes_(options.ring_bytes), users_(std::move(users)), loop_(std::make_shared<Loop>()) {}
  ShmTransport(const ShmTransport&) = delete;
  ShmTransport& operator=(const ShmTransport&) = delete;
  ~ShmTransport() override { loop_->stop(); }

  bool has_scheme(std::string_view asked) const noexcept override { return asked == "shm"; }

  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    if (!is_valid_ring_size(ring_bytes_)) {
      return Error(errc::invalid_argument, "ring_bytes is " + std::to_string(ring_bytes_) +
                                               "; it must be a power of two from 4 KiB to 1 GiB");
    }
    const auto path = path_of(address);
    if (!path) return path.error();
    if (auto ready = prepare_to_dial(); !ready) return std::move(ready).error();
    if (auto allowed = check_shared_memory(); !allowed) return std::move(allowed).error();
    // Root needs no permission.
    const bool is_for_all = std::ranges::any_of(users_.others, [](std::uint32_t uid) { return uid != 0; });
    auto file = SocketFile::make(*path, is_for_all);
    if (!file) return file.error();
    auto listening =
        std::make_shared<Listening>(loop_, Listening::Options{options, ring_bytes_, users_, address},
                                    std::move(*file), std::move(acceptor));
    loop_->post_or_throw([listening] { listening->resume(); });
    return os::make_listener(address, [listening] { listening->end(); });
  }

  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    loop_->start();
    const auto link = std::make_shared<Link>(loop_, options.limits);
    link->set_handler(std::move(handler));
    auto connection = link->for_user();
    auto path = path_of(address);
    if (!path) {
      loop_->post_or_throw([link, why = path.error()] { link->end(why); });
      return connection;
    }
    const auto dial =
        std::make_shared<Dial>(loop_, link, users_, std::move(*path), Clock::now() + options.timeout);
    link->set_maker(dial);
    loop_->post_or_throw([dial] {
      try {
        dial->begin();
      } catch (const std::bad_alloc&) {
        dial->on_stop();  // the loop may not know of it yet
      }
    });
    return connection;
  }

  Result<void> prepare_to_dial() override {
    return os::catch_shortage([this]() -> Result<void> {
      loop_->start();
      return {};
    });
  }

 private:
  const std::size_t ring_bytes_;
  const Users users_;
  const std::shared_ptr<Loop> loop_;
};

}  // namespace

port::PeerIdentity identity_of(const Peer& peer, std::string address) {
  port::PeerIdentity identity;
  identity.same_process = peer.pid == ::getpid();
  identity.uid = peer.uid;
  identity.is_private = true;
  identity.address = std::move(address);
  return identity;
}

std::shared_ptr<port::Transport> make_transport(const ShmOptions& options, Users users) {
  return os::make_uncancellable<ShmTransport>(options, std::move(users));
}

}  // namespace peerq::shm

namespace peerq {

std::shared_ptr<port::Transport> make_shm_transport(const ShmOptions& options) {
  return shm::make_transport(options, {::geteuid(), options.allowed_uids});
}

}  // namespace peerq
