#include <condition_variable>
#include <mutex>
#include <utility>
#include <vector>

#include "benchmarks/baselines/ends.hpp"
#include "benchmarks/support/session.hpp"

namespace peerq::bench {

namespace {

/// Frames in one direction.
class Shelf {
 public:
  void put(const SharedBytes& frame) {
    {
      std::unique_lock lock(mutex_);
      wait(lock, emptied_, [this] { return bytes_ < bytes_max; });
      frames_.push_back(frame);
      bytes_ += frame.size();
    }
    filled_.notify_one();
  }
  /// Exchanges all that is there for an empty vector.
  void take(std::vector<SharedBytes>& frames) {
    {
      std::unique_lock lock(mutex_);
      wait(lock, filled_, [this] { return !frames_.empty(); });
      frames_.swap(frames);
      bytes_ = 0;
    }
    emptied_.notify_one();
  }

 private:
  static constexpr std::size_t bytes_max = 2 * 1024 * 1024;

  template <class Ready>
  static void wait(std::unique_lock<std::mutex>& lock, std::condition_variable& changed, Ready ready) {
    if (!changed.wait_for(lock, silence_max, ready)) throw CannotMeasure("the other thread does nothing");
  }

  std::mutex mutex_;
  std::condition_variable filled_;
  std::condition_variable emptied_;
  std::vector<SharedBytes> frames_;
  std::size_t bytes_ = 0;
};

class ShelfEnd final : public End {
 public:
  ShelfEnd(std::shared_ptr<Shelf> outgoing, std::shared_ptr<Shelf> incoming)
      : outgoing_(std::move(outgoing)), incoming_(std::move(incoming)) {}

  void send(const SharedBytes& frame, std::uint64_t times) override {
    for (std::uint64_t i = 0; i < times; ++i) outgoing_->put(frame);
  }
  void receive(std::size_t frame_bytes, std::uint64_t frames) override {
    std::uint64_t came = 0;
    while (came < frames) {
      incoming_->take(taken_);
      for (const SharedBytes& frame : taken_) {
        if (frame.size() != frame_bytes) throw CannotMeasure("a frame of another size came");
      }
      came += taken_.size();
      taken_.clear();
    }
    if (came != frames) throw CannotMeasure("more frames came than were sent");
  }

 private:
  const std::shared_ptr<Shelf> outgoing_;
  const std::shared_ptr<Shelf> incoming_;
  std::vector<SharedBytes> taken_;
};

}  // namespace

std::pair<std::unique_ptr<End>, std::unique_ptr<End>> make_bare_pair() {
  const auto there = std::make_shared<Shelf>();
  const auto back = std::make_shared<Shelf>();
  return {std::make_unique<ShelfEnd>(there, back), std::make_unique<ShelfEnd>(back, there)};
}

}  // namespace peerq::bench
