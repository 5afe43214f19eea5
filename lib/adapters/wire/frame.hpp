#pragma once
// Frames between client and server (docs/contributing/wire_formats.md): a word that says what follows, a
// head, and the rest, which belongs to the kind. Bytes of messages are sent from where they are.
//
//   0      2       4        8                8 + 8 * words
//   +------+-------+--------+----------------+------------------+
//   | kind | flags | words  | head           | rest             |      everything in whole words
//   +------+-------+--------+----------------+------------------+
//
// A frame is `frame_invalid`, which ends the connection, unless all of this holds:
// - It consists of whole, aligned words. `flags` is 0, and `words` is at least 1 and within the frame.
// - The rest is empty unless the kind has one: exactly one command, or exactly the announced payloads.
// - A call grows by at most 1 MiB when it is encoded again, which overlapping parts would exceed.
// - Traversal takes at most twice the words of the head or entry plus 16, and nesting is at most 16.
// - A list has no more elements than fit in the head, and a column is null or as long as its batch.
// - Enumerations have known numbers, except errors and queue options.
// - Kinds 12 to 14 come only from an authenticated peer.

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "adapters/wire/segment.hpp"

namespace peerq::wire {

/// Numbers are bytes: never change or reuse one.
enum class FrameKind : std::uint16_t {
  hello = 1,
  greeting = 2,
  login = 3,
  welcome = 4,
  refusal = 5,
  ping = 6,
  pong = 7,
  call = 8,
  ask = 9,
  cancel_call = 10,
  answer = 11,
  words = 12,
  forwarded = 13,
  founding = 14,
};

struct FramePrefix {
  FrameKind kind{};
  /// None is defined: a frame with one is refused.
  std::uint16_t flags = 0;
  std::uint32_t head_words = 0;
};
static_assert(sizeof(FramePrefix) == word_size);

/// The version of the entry in a call. It says nothing about the rules: the leader logs the command in an
/// entry of its own.
inline constexpr std::uint16_t call_entry_version = 3;

/// A smaller payload is copied: a part of its own costs more, here and in every transport.
inline constexpr std::size_t shared_size_min = 1024;

/// Whether a payload is a part as it is.
inline bool is_shared(Bytes payload, const SharedBytes* own) noexcept {
  return own != nullptr && payload.size() >= shared_size_min;
}

/// Zeros that fill the last word of so many bytes.
inline SharedBytes padding_behind(std::size_t size) noexcept {
  static constexpr std::array<std::byte, word_size> zeros{};
  return {nullptr, Bytes(zeros).first(words_of(size) * word_size - size)};
}

/// How a frame's payloads are sent: sizes of what is copied, number of what is not.
struct PayloadPlan {
  std::size_t copied_words = 0;
  std::size_t shared = 0;

  void add(Bytes payload, const SharedBytes* own) noexcept {
    if (is_shared(payload, own)) {
      ++shared;
    } else {
      copied_words += words_of(payload.size());
    }
  }
};

/// The buffer of a frame, filled from the front, and the parts that it makes with the payloads between.
class FrameBuffer {
 public:
  FrameBuffer(std::size_t words, const PayloadPlan& plan)
      : FrameBuffer(SharedBytes::allocate((words + plan.copied_words) * word_size)) {
    parts_.reserve(2 * plan.shared + 1);
  }

  /// The next `words`, zeroed.
  std::span<std::byte> take(std::size_t words) noexcept {
    const auto taken = room_.subspan(end_, words * word_size);
    std::memset(taken.data(), 0, taken.size());
    end_ += taken.size();
    return taken;
  }

  /// The last `words` that were taken are not needed.
  void give_back(std::size_t words) noexcept { end_ -= words * word_size; }

  void add(Bytes payload, const SharedBytes* own) {
    if (is_shared(payload, own)) {
      close_part();
      parts_.push_back(*own);
      if (payload.size() % word_size != 0) parts_.push_back(padding_behind(payload.size()));
    } else {
      end_ = static_cast<std::size_t>(copy_padded(payload, room_.data() + end_) - room_.data());
    }
  }

  std::vector<SharedBytes> finish() {
    if (end_ != begin_) {
      const Bytes last = buffer_.bytes().subspan(begin_, end_ - begin_);
      parts_.push_back(last.size() == buffer_.size() ? std::move(buffer_) : buffer_.slice(last));
    }
    return std::move(parts_);
  }

 private:
  explicit FrameBuffer(std::pair<SharedBytes, std::span<std::byte>> buffer) noexcept
      : buffer_(std::move(buffer.first)), room_(buffer.second) {}

  void close_part() {
    if (end_ != begin_) parts_.push_back(buffer_.slice(buffer_.bytes().subspan(begin_, end_ - begin_)));
    begin_ = end_;
  }

  SharedBytes buffer_;
  std::span<std::byte> room_;
  std::vector<SharedBytes> parts_;
  /// Of the part that grows.
  std::size_t begin_ = 0;
  std::size_t end_ = 0;
};

/// Builds a head in the room it is given, and elsewhere when that is too small: sizes need only be guessed.
class HeadBuilder final : public capnp::MessageBuilder {
 public:
  /// `room`: zeroed whole words.
  explicit HeadBuilder(std::span<std::byte> room) noexcept : room_(room) {}
  HeadBuilder(const HeadBuilder&) = delete;
  HeadBuilder& operator=(const HeadBuilder&) = delete;

  /// Whether everything is in the room. If so, `words` are used.
  bool fits() const noexcept { return more_.empty(); }
  std::size_t words() { return getSegmentsForOutput()[0].size(); }

  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words_min) override {
    const std::size_t words = room_.size() / word_size;
    auto* const first = reinterpret_cast<capnp::word*>(std::exchange(room_, {}).data());
    if (words >= words_min) return kj::arrayPtr(first, words);
    const std::size_t size = std::max<std::size_t>(words_min, 1024);
    more_.push_back(std::make_unique<std::uint64_t[]>(size));
    return kj::arrayPtr(reinterpret_cast<capnp::word*>(more_.back().get()), size);
  }

 private:
  std::span<std::byte> room_;
  std::vector<std::unique_ptr<std::uint64_t[]>> more_;
};

}  // namespace peerq::wire
