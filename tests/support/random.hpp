#pragma once
// Seeded random numbers that are the same on every machine.

#include <cstdint>
#include <initializer_list>

namespace peerq::test {

/// SplitMix64. Tests rely on what their seeds reach, so the sequences must not change.
/// **Thread** one at a time.
class Random {
 public:
  explicit Random(std::uint64_t seed) noexcept : state_(seed) {}
  /// A substream of a seed, for one image, run or thread.
  Random(std::uint64_t seed, std::uint64_t part) noexcept : state_(seed * 0xd1342543de82ef95 + part) {
    next();
  }

  std::uint64_t next() noexcept {
    std::uint64_t value = state_ += 0x9e3779b97f4a7c15;
    value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9;
    value = (value ^ (value >> 27)) * 0x94d049bb133111eb;
    return value ^ (value >> 31);
  }
  /// 0 to `bound` - 1; 0 when `bound` is 0.
  std::uint64_t below(std::uint64_t bound) noexcept { return bound == 0 ? 0 : next() % bound; }
  /// `low` to `high`, both included.
  int between(int low, int high) noexcept {
    return low + static_cast<int>(below(static_cast<std::uint64_t>(high - low) + 1));
  }
  /// Returns true in `in` of `of` cases. A single argument is a percentage.
  bool chance(std::uint64_t in, std::uint64_t of = 100) noexcept { return below(of) < in; }

  template <class T>
  T pick(std::initializer_list<T> choices) noexcept {
    return choices.begin()[below(choices.size())];
  }
  template <class Container>
  auto& any_of(Container& container) noexcept {
    return container[below(container.size())];
  }

 private:
  std::uint64_t state_;
};

}  // namespace peerq::test
