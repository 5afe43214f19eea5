#include "harness/shm/hostile_peers.hpp"

#include <condition_variable>
#include <mutex>

#include "harness/crash/process.hpp"
#include "harness/shm/raw_side.hpp"
#include "peerq/port/framing.hpp"
#include "peerq/transports/shm.hpp"
#include "support/net/process_facts.hpp"
#include "support/random.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

namespace {

constexpr std::size_t hostile_ring_bytes = 4'096;
constexpr std::size_t memory_growth_max = std::size_t{64} * 1024 * 1024 + sanitizer_bytes;

/// An echo listener that counts how connections end.
class EchoHost {
 public:
  EchoHost()
      : transport_(make_shm_transport({.ring_bytes = hostile_ring_bytes})),
        listener_(transport_
                      ->listen("shm://" + directory_.path() + "/socket", {},
                               [this](std::shared_ptr<port::Connection> connection) {
                                 return std::make_shared<Echo>(*this, std::move(connection));
                               })
                      .value()) {}

  const std::string& address() const noexcept { return listener_->address(); }

  /// Waits until `count` connections have ended; returns false on timeout.
  bool wait_for_ends(std::uint64_t count) {
    std::unique_lock lock(mutex_);
    return changed_.wait_for(lock, shm_patience, [&] { return count_ >= count; });
  }
  std::map<errc, std::uint64_t> ends() {
    const std::lock_guard lock(mutex_);
    return ends_;
  }

 private:
  class Echo final : public port::ConnectionHandler {
   public:
    Echo(EchoHost& host, std::shared_ptr<port::Connection> connection)
        : host_(host), connection_(std::move(connection)) {}
    void on_open() override {}
    void on_frame(SharedBytes frame) override { static_cast<void>(connection_->send({&frame, 1})); }
    void on_end(const Error& why) override {
      connection_.reset();
      const std::lock_guard lock(host_.mutex_);
      ++host_.count_;
      ++host_.ends_[why.code];
      host_.changed_.notify_all();
    }

   private:
    EchoHost& host_;
    std::shared_ptr<port::Connection> connection_;
  };

  TemporaryDirectory directory_{"shm"};
  std::mutex mutex_;
  std::condition_variable changed_;
  std::uint64_t count_ = 0;
  std::map<errc, std::uint64_t> ends_;
  std::shared_ptr<port::Transport> transport_;
  std::unique_ptr<port::Listener> listener_;
};

/// An edge-case number that is likely to expose bugs.
std::uint64_t odd_number(Random& random, std::uint64_t near) {
  switch (random.below(5)) {
    case 0: return random.next();
    case 1: return near + hostile_ring_bytes + random.below(3) - 1;
    case 2: return near - random.below(3);
    case 3: return ~std::uint64_t{0} - random.below(3);
    default: return near + random.below(2 * hostile_ring_bytes);
  }
}

void intrude(RawSide& side, Random& random) {
  const shm::Ring& out = side.channel().outgoing;
  const shm::Ring& in = side.channel().incoming;
  switch (random.below(8)) {
    case 0: out.head->written.store(odd_number(random, out.head->written.load())); break;
    case 1: in.head->read.store(odd_number(random, in.head->read.load())); break;
    case 2: out.head->read.store(random.next()); break;
    case 3: in.head->written.store(random.next()); break;
    case 4:
      out.head->closed.store(static_cast<std::uint32_t>(random.next()));
      out.head->reader_sleeps.store(static_cast<std::uint32_t>(random.next()));
      in.head->writer_waits.store(static_cast<std::uint32_t>(random.next()));
      break;
    case 5: out.bytes[random.below(hostile_ring_bytes)] = static_cast<std::byte>(random.next()); break;
    default: {
      // Data that the listener reads: a frame header and an arbitrary number of bytes.
      const auto head = port::frame_head(random.chance(1, 4) ? random.next() : 1 + random.below(3'000));
      std::uint64_t written = out.head->written.load();
      for (const std::byte byte : head) out.bytes[written++ % hostile_ring_bytes] = byte;
      out.head->written.store(written + random.below(hostile_ring_bytes));
    }
  }
  if (random.chance(1, 2)) side.channel().wake_remote();
}

/// Whether a well-behaved connection receives its echo.
bool is_served(RawSide& honest, std::uint64_t round) {
  std::vector<std::byte> frame(port::frame_head_size + 1'024, static_cast<std::byte>(round));
  const auto head = port::frame_head(1'024);
  std::copy(head.begin(), head.end(), frame.begin());
  std::vector<std::byte> back(frame.size());
  if (!honest.write(frame)) return false;
  for (std::size_t at = 0; at < back.size();) {
    const std::size_t count = honest.read(std::span(back).subspan(at));
    if (count == 0) return false;
    at += count;
  }
  return back == frame;
}

}  // namespace

HostilePeersResult run_hostile_peers(const HostilePeersOptions& options) {
  HostilePeersResult result;
  const auto blame = [&](const char* what) {
    if (result.violations++ == 0) result.first_violation = what;
  };
  EchoHost host;
  RawSide honest(host.address());
  Random random(options.seed);
  std::size_t memory = 0;
  for (; result.rounds < options.rounds && result.violations == 0; ++result.rounds) {
    if (result.rounds == 100) memory = size_in_status("VmRSS");
    {
      RawSide side(host.address());
      for (std::uint64_t i = 1 + random.below(20); i != 0; --i) intrude(side, random);
    }
    if (!host.wait_for_ends(result.rounds + 1)) blame("a connection did not end");
    if (!is_served(honest, result.rounds)) blame("an honest connection was disturbed");
  }
  if (memory != 0 && size_in_status("VmRSS") > memory + memory_growth_max)
    blame("memory grew with the connections");
  result.ends = host.ends();
  return result;
}

}  // namespace peerq::test
