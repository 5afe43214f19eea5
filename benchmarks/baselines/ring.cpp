#include <fmt/format.h>
#include <sched.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstring>
#include <sstream>
#include <vector>

#include "benchmarks/baselines/ends.hpp"
#include "benchmarks/support/session.hpp"

namespace peerq::bench {

namespace {

constexpr std::size_t ring_bytes = 1024 * 1024;
/// No more is copied before the other side is shown it, so that both copy at the same time.
constexpr std::size_t step_bytes = 32 * 1024;

/// One direction. Both numbers count since the beginning.
struct BareRing {
  alignas(128) std::atomic<std::uint64_t> written;
  alignas(128) std::atomic<std::uint64_t> read;
  alignas(128) std::atomic<std::uint32_t> reader_sleeps;
  std::atomic<std::uint32_t> writer_sleeps;
  alignas(128) std::array<std::byte, ring_bytes> bytes;
};
using BareRings = std::array<BareRing, 2>;

/// The descriptors stay open in the processes that this one starts, which find them by their numbers.
struct RingFiles {
  int memory = -1;
  /// What each end sleeps on.
  std::array<int, 2> events{-1, -1};
  std::chrono::microseconds patience{};
};

class RingEnd final : public End {
 public:
  /// `index` is 0 on one side and 1 on the other.
  RingEnd(const RingFiles& files, std::size_t index)
      : rings_(static_cast<BareRings*>(
            ::mmap(nullptr, sizeof(BareRings), PROT_READ | PROT_WRITE, MAP_SHARED, files.memory, 0))),
        other_event_(files.events[1 - index]),
        patience_(files.patience),
        poll_(::epoll_create1(EPOLL_CLOEXEC)),
        room_(step_bytes) {
    if (rings_ == MAP_FAILED) throw CannotMeasure("no shared memory");
    outgoing_ = &(*rings_)[index];
    incoming_ = &(*rings_)[1 - index];
    epoll_event each_write{.events = EPOLLIN | EPOLLET, .data = {}};
    ::epoll_ctl(poll_, EPOLL_CTL_ADD, files.events[index], &each_write);
  }
  RingEnd(const RingEnd&) = delete;
  RingEnd& operator=(const RingEnd&) = delete;
  ~RingEnd() override {
    ::close(poll_);
    ::munmap(rings_, sizeof(BareRings));
  }

  void send(const SharedBytes& frame, std::uint64_t times) override {
    for (std::uint64_t i = 0; i < times; ++i) {
      for (Bytes rest = frame.bytes(); !rest.empty();) {
        const Bytes step = rest.first(std::min(rest.size(), step_bytes));
        if (written_ + step.size() - read_seen_ > ring_bytes) wait_for_room(step.size());
        copy_in(step);
        outgoing_->written.store(written_);
        wake(outgoing_->reader_sleeps);
        rest = rest.subspan(step.size());
      }
    }
  }
  void receive(std::size_t frame_bytes, std::uint64_t frames) override {
    const std::uint64_t end = read_ + frame_bytes * frames;
    while (read_ != end) {
      if (written_seen_ == read_) {
        wait(incoming_->reader_sleeps,
             [this] { return (written_seen_ = incoming_->written.load()) != read_; });
      }
      if (written_seen_ > end) throw CannotMeasure("more came than was sent");
      copy_out(std::min<std::uint64_t>(written_seen_ - read_, step_bytes));
      incoming_->read.store(read_);
      if (written_seen_ - read_ <= ring_bytes / 2) wake(incoming_->writer_sleeps);
    }
  }

 private:
  /// Until half of the ring is free, so that there are few such waits.
  void wait_for_room(std::size_t size) {
    read_seen_ = outgoing_->read.load();
    if (written_ + size - read_seen_ <= ring_bytes) return;
    wait(outgoing_->writer_sleeps,
         [&] { return written_ + size - (read_seen_ = outgoing_->read.load()) <= ring_bytes / 2; });
  }

  void copy_in(Bytes bytes) {
    const std::size_t at = written_ % ring_bytes;
    const std::size_t before_end = std::min(bytes.size(), ring_bytes - at);
    std::memcpy(outgoing_->bytes.data() + at, bytes.data(), before_end);
    std::memcpy(outgoing_->bytes.data(), bytes.data() + before_end, bytes.size() - before_end);
    written_ += bytes.size();
  }
  void copy_out(std::size_t size) {
    const std::size_t at = read_ % ring_bytes;
    const std::size_t before_end = std::min(size, ring_bytes - at);
    std::memcpy(room_.data(), incoming_->bytes.data() + at, before_end);
    std::memcpy(room_.data() + before_end, incoming_->bytes.data(), size - before_end);
    read_ += size;
  }

  /// A side sets its sleep flag and then checks once more; a side that changed the ring then checks the flag.
  template <class Ready>
  void wait(std::atomic<std::uint32_t>& sleeps, Ready ready) {
    const auto begin = Clock::now();
    while (!ready()) {
      if (patience_.count() > 0 && Clock::now() - begin < patience_) {
        ::sched_yield();  // the other side may be on this very processor
        continue;
      }
      sleeps.store(1);
      epoll_event event;
      const int time_ms = std::chrono::milliseconds(silence_max).count();
      if (!ready() && ::epoll_wait(poll_, &event, 1, time_ms) == 0) throw CannotMeasure("nothing came");
      sleeps.store(0);
    }
  }
  void wake(std::atomic<std::uint32_t>& sleeps) const {
    const std::uint64_t one = 1;
    if (sleeps.load() != 0 && sleeps.exchange(0) != 0) {
      static_cast<void>(::write(other_event_, &one, sizeof one));
    }
  }

  BareRings* rings_;
  BareRing* outgoing_ = nullptr;
  BareRing* incoming_ = nullptr;
  std::uint64_t written_ = 0;
  std::uint64_t read_seen_ = 0;
  std::uint64_t read_ = 0;
  std::uint64_t written_seen_ = 0;
  int other_event_;
  std::chrono::microseconds patience_;
  int poll_;
  std::vector<std::byte> room_;
};

class RingListener final : public BareListener {
 public:
  explicit RingListener(std::chrono::microseconds patience)
      : files_{::memfd_create("bare", 0), {::eventfd(0, 0), ::eventfd(0, 0)}, patience} {
    if (::ftruncate(files_.memory, sizeof(BareRings)) != 0) throw CannotMeasure("no shared memory");
  }
  RingListener(const RingListener&) = delete;
  RingListener& operator=(const RingListener&) = delete;
  ~RingListener() override {
    for (const int file : {files_.memory, files_.events[0], files_.events[1]}) ::close(file);
  }

  std::string address() const override {
    return fmt::format("{} {} {} {}", files_.memory, files_.events[0], files_.events[1],
                       files_.patience.count());
  }
  std::unique_ptr<End> accept() override { return std::make_unique<RingEnd>(files_, 0); }

 private:
  RingFiles files_;
};

}  // namespace

std::unique_ptr<BareListener> listen_with_ring(std::chrono::microseconds patience) {
  return std::make_unique<RingListener>(patience);
}

std::unique_ptr<End> dial_ring(const std::string& address) {
  std::istringstream words(address);
  RingFiles files;
  std::int64_t patience = 0;
  words >> files.memory >> files.events[0] >> files.events[1] >> patience;
  files.patience = std::chrono::microseconds(patience);
  return std::make_unique<RingEnd>(files, 1);
}

}  // namespace peerq::bench
