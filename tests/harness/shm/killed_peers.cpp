#include "harness/shm/killed_peers.hpp"

#include <fmt/format.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstring>
#include <fstream>
#include <mutex>
#include <new>
#include <thread>

#include "harness/shm/raw_side.hpp"
#include "peerq/port/framing.hpp"
#include "peerq/transports/shm.hpp"
#include "support/random.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {

namespace {

using Clock = std::chrono::steady_clock;

/// Small, so that writers block and the ring wraps around.
constexpr std::size_t peer_ring_bytes = 4'096;
constexpr std::size_t greeting_bytes = 6'000;
constexpr std::size_t largest_frame = 10'000;

/// An encoded frame, determined by its size and its first byte.
std::vector<std::byte> framed(std::size_t size, std::uint8_t first) {
  const auto head = port::frame_head(size);
  std::vector<std::byte> bytes(head.begin(), head.end());
  for (std::size_t i = 0; i < size; ++i) bytes.push_back(static_cast<std::byte>(first + i * (size | 1)));
  bytes.resize(bytes.size() + port::padding_of(size));
  return bytes;
}

bool is_whole(Bytes frame) {
  const auto expected = framed(frame.size(), static_cast<std::uint8_t>(frame[0]));
  return equal(Bytes(expected).subspan(port::frame_head_size, frame.size()), frame);
}

/// What the surviving process observes.
class Survivor {
 public:
  Survivor()
      : directory_("shm"),
        transport_(make_shm_transport({.ring_bytes = peer_ring_bytes})),
        listener_(transport_
                      ->listen(address(), {.limits = {.frame_bytes_max = largest_frame}},
                               [this](std::shared_ptr<port::Connection> connection) {
                                 return std::make_shared<Handler>(*this, std::move(connection));
                               })
                      .value()) {}

  std::string address() const { return "shm://" + directory_.path() + "/socket"; }

  void expect_no_one(KilledPeersResult& result) {
    std::unique_lock lock(mutex_);
    const bool is_empty = changed_.wait_for(lock, shm_patience, [&] { return open_ == 0; });
    if (!is_empty) blame(fmt::format("{} dead processes were not noticed", open_));
    result = result_;
  }

 private:
  class Handler final : public port::ConnectionHandler {
   public:
    Handler(Survivor& survivor, std::shared_ptr<port::Connection> connection)
        : survivor_(survivor), connection_(std::move(connection)) {}

    void on_open() override {
      is_open_ = true;
      survivor_.note([&](auto& result) {
        ++survivor_.open_;
        ++result.connections;
      });
      const auto [greeting, room] = SharedBytes::allocate(greeting_bytes);
      std::memset(room.data(), 1, room.size());
      static_cast<void>(connection_->send({&greeting, 1}));
    }
    void on_frame(SharedBytes frame) override {
      const bool whole = is_whole(frame.bytes());
      survivor_.note([&](auto& result) {
        ++result.frames;
        if (!whole) survivor_.blame(fmt::format("a frame of {} bytes is damaged", frame.size()));
      });
      static_cast<void>(connection_->send({&frame, 1}));
    }
    void on_end(const Error& why) override {
      survivor_.note([&](auto&) {
        if (is_open_) --survivor_.open_;
        if (why.code != errc::unreachable) survivor_.blame("the death was told as " + why.text());
      });
      connection_.reset();
    }

   private:
    Survivor& survivor_;
    std::shared_ptr<port::Connection> connection_;
    /// A peer that is killed early disconnects before this is set.
    bool is_open_ = false;
  };

  template <class Change>
  void note(Change change) {
    {
      const std::lock_guard lock(mutex_);
      change(result_);
    }
    changed_.notify_all();
  }
  void blame(const std::string& what) {
    if (result_.violations++ == 0) result_.first_violation = what;
  }

  TemporaryDirectory directory_;
  std::mutex mutex_;
  std::condition_variable changed_;
  KilledPeersResult result_;
  std::int64_t open_ = 0;
  std::shared_ptr<port::Transport> transport_;
  std::unique_ptr<port::Listener> listener_;
};

/// Sends frames of all sizes and reads the replies until it is killed.
int talk(const std::string& address, std::uint64_t seed, std::atomic<std::uint64_t>& connected) {
  RawSide side(address);
  connected = seed;
  Random random(seed);
  std::vector<std::byte> room(largest_frame);
  while (true) {
    const std::size_t size = random.chance(1, 10) ? random.below(largest_frame) : random.below(100);
    const auto bytes = framed(size + 1, static_cast<std::uint8_t>(random.next()));
    // In pieces, as a slow writer: a frame may break off anywhere.
    const std::size_t cut = random.below(bytes.size());
    side.write(Bytes(bytes).first(cut));
    side.write(Bytes(bytes).subspan(cut));
    while (side.reader().available().value() != 0) side.read(room);
  }
}

/// Lets a child run to its next `raise(SIGSTOP)`.
bool run_to_stop(pid_t child) {
  int status = 0;
  return ::waitpid(child, &status, 0) == child && WIFSTOPPED(status) && WSTOPSIG(status) == SIGSTOP;
}

/// Stops, then receives a little, so that the other side must be woken, sends a frame, and stops again.
int send_and_receive(const std::string& address) {
  RawSide side(address);
  const auto bytes = framed(13, 7);
  std::vector<std::byte> room(peer_ring_bytes);
  for (std::size_t read = 0; read < peer_ring_bytes / 2 - 1;) {
    read += side.read(std::span(room).first(peer_ring_bytes / 2 - 1 - read));
  }
  ::ptrace(PTRACE_TRACEME, 0, nullptr, nullptr);
  ::raise(SIGSTOP);
  side.read(std::span(room).first(8));
  side.write(bytes);
  ::raise(SIGSTOP);
  return 0;
}

/// Kills a child after `steps` instructions. **Returns** how many it executed: fewer if it finished first.
std::uint64_t kill_after(const std::string& address, std::uint64_t steps) {
  const pid_t child = crash::start_fork([&] { return send_and_receive(address); });
  std::uint64_t made = 0;
  if (run_to_stop(child)) {
    for (; made < steps; ++made) {
      int status = 0;
      if (::ptrace(PTRACE_SINGLESTEP, child, nullptr, nullptr) != 0) break;
      if (::waitpid(child, &status, 0) != child || !WIFSTOPPED(status) || WSTOPSIG(status) != SIGTRAP) break;
    }
  }
  crash::kill_hard(child);
  crash::wait_for(child);
  return made;
}

/// Kills children at random times. Every second child is first given time to connect.
void kill_by_time(const std::string& address, std::uint64_t kills, std::uint64_t seed) {
  void* const shared = ::mmap(nullptr, sizeof(std::atomic<std::uint64_t>), PROT_READ | PROT_WRITE,
                              MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED) throw std::bad_alloc();
  auto& connected = *new (shared) std::atomic<std::uint64_t>(0);
  Random random(seed);
  for (std::uint64_t i = 0; i < kills; ++i) {
    const std::uint64_t seed_of_child = random.next();
    const pid_t child = crash::start_fork([&] { return talk(address, seed_of_child, connected); });
    const auto pause = std::chrono::microseconds(random.below(3'000));
    const auto late = Clock::now() + std::chrono::seconds(10);
    while (i % 2 == 1 && connected != seed_of_child && Clock::now() < late) std::this_thread::yield();
    const auto until = Clock::now() + pause;
    while (Clock::now() < until) {
    }
    crash::kill_hard(child);
    crash::wait_for(child);
  }
}

}  // namespace

int run_killed_peers_task(const crash::Task& task) {
  const std::string& address = task.at("address");
  const std::uint64_t kills = task.number("kills");
  if (task.number("by_step") == 0) {
    kill_by_time(address, kills, task.number("seed"));
    return 0;
  }
  const std::uint64_t steps = kill_after(address, ~std::uint64_t{0});
  for (std::uint64_t i = 1; i < kills; ++i) kill_after(address, steps < kills ? i : steps * i / kills);
  std::ofstream(task.at("steps")) << steps;
  return steps > 100 ? 0 : 1;  // a send and a receive take more steps
}

KilledPeersResult run_killed_peers(const KilledPeersOptions& options) {
  KilledPeersResult result;
  const TemporaryDirectory directory("shm");
  Survivor survivor;
  const std::string steps = directory.path() + "/steps";
  const auto ended = crash::wait_for(crash::start({"killed_peers",
                                                   {{"address", survivor.address()},
                                                    {"kills", std::to_string(options.kills)},
                                                    {"seed", std::to_string(options.seed)},
                                                    {"by_step", options.is_by_step ? "1" : "0"},
                                                    {"steps", steps}}},
                                                  {}));
  survivor.expect_no_one(result);
  result.kills = options.kills;
  std::ifstream(steps) >> result.steps;
  if (!ended.clean()) {
    result.violations += 1;
    result.first_violation = "the process that kills ended with " + ended.text();
  }
  return result;
}

}  // namespace peerq::test
