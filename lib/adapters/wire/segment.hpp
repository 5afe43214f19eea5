#pragma once
// Single segments without a segment table: the only form of Cap'n Proto bytes that peerq keeps.
// Every exception of kj ends here; none leaves lib/adapters/wire.

#include <capnp/generated-header-support.h>
#include <capnp/message.h>
#include <kj/exception.h>

#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <functional>
#include <string>
#include <string_view>

#include "peerq/base/bytes.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"

namespace peerq::wire {

static_assert(std::endian::native == std::endian::little,
              "peerq's bytes are read in place: little-endian only");

inline constexpr std::size_t word_size = sizeof(capnp::word);

template <class Schema>
inline constexpr std::size_t schema_words = capnp::sizeInWords<Schema>();

/// Words that bytes take, padded.
constexpr std::size_t words_of(std::size_t bytes) noexcept { return (bytes + word_size - 1) / word_size; }

/// Words that a list of structs takes with its tag; an empty one is a null pointer and takes none.
template <class Schema>
constexpr std::size_t list_words(std::size_t count) noexcept {
  return count == 0 ? 0 : 1 + count * schema_words<Schema>;
}

/// Words that a text takes with its final NUL; an empty one is a null pointer and takes none.
constexpr std::size_t text_words(std::string_view text) noexcept {
  return text.empty() ? 0 : words_of(text.size() + 1);
}

/// The size of a container or text, in the type that Cap'n Proto counts lists in.
constexpr unsigned list_size(const auto& items) noexcept { return static_cast<unsigned>(items.size()); }

/// Sets each element of a list of numbers to `value` of the item at the same index.
template <class List, class Items, class Value = std::identity>
void set_each(List list, const Items& items, Value value = {}) {
  for (unsigned i = 0; i < list.size(); ++i) list.set(i, std::invoke(value, items[i]));
}

inline capnp::Data::Reader to_data(Bytes bytes) noexcept {
  return {reinterpret_cast<const capnp::byte*>(bytes.data()), bytes.size()};
}

inline Bytes from_data(capnp::Data::Reader data) noexcept {
  return {reinterpret_cast<const std::byte*>(data.begin()), data.size()};
}

inline std::string_view from_text(capnp::Text::Reader text) noexcept { return {text.begin(), text.size()}; }
/// Whole, also when there is a zero byte in it.
inline capnp::Text::Reader to_text(const std::string& text) noexcept { return {text.c_str(), text.size()}; }

/// Copies bytes into the room of a text or of data. A text need not be terminated where it comes from.
void fill(auto room, Bytes bytes) noexcept {
  if (!bytes.empty()) std::memcpy(room.begin(), bytes.data(), bytes.size());
}

/// A pointer to a list of `size` bytes that begins `offset` words after the word that follows the pointer.
constexpr std::uint64_t byte_list_pointer(std::uint64_t offset, std::uint64_t size) noexcept {
  return 1 | offset << 2 | std::uint64_t{2} << 32 | size << 35;
}

/// Writes the two numbers of a message id.
void write_message_id(auto to, const MessageId& id) {
  to.setIncarnation(id.incarnation.value);
  to.setSequence(id.sequence.value);
}

/// Copies bytes to where whole words of room are that need not be zeroed. Returns what is behind them.
inline std::byte* copy_padded(Bytes bytes, std::byte* to) noexcept {
  if (bytes.empty()) return to;
  const std::size_t size = words_of(bytes.size()) * word_size;
  std::memset(to + size - word_size, 0, word_size);
  std::memcpy(to, bytes.data(), bytes.size());
  return to + size;
}

/// Copies bytes into a builder's room that was not zeroed: its padding is.
inline void fill_unzeroed(capnp::Data::Builder room, Bytes bytes) noexcept {
  copy_padded(bytes, reinterpret_cast<std::byte*>(room.begin()));
}

/// A new buffer of exactly `words`, of which the first `zeroed` are zero, and a builder that fills it.
/// Blobs that are allocated behind the zeroed part are filled with `fill_unzeroed`.
class Segment {
 public:
  Segment(std::size_t words, std::size_t zeroed)
      : Segment(SharedBytes::allocate(words * word_size), zeroed) {}

  capnp::MessageBuilder& builder() noexcept { return builder_; }

  /// The bytes. The computed size must be what was built: nothing is left, nothing was missing.
  SharedBytes finish() {
    const auto segments = builder_.getSegmentsForOutput();
    PEERQ_ASSERT(segments.size() == 1 && segments[0].size() * word_size == bytes_.size());
    return std::move(bytes_);
  }

 private:
  Segment(std::pair<SharedBytes, std::span<std::byte>> room, std::size_t zeroed)
      : bytes_(std::move(room.first)),
        builder_(kj::arrayPtr(reinterpret_cast<capnp::word*>(cleared(room.second, zeroed)),
                              room.second.size() / word_size)) {}

  static std::byte* cleared(std::span<std::byte> room, std::size_t zeroed) noexcept {
    std::memset(room.data(), 0, zeroed * word_size);
    return room.data();
  }

  SharedBytes bytes_;
  capnp::FlatMessageBuilder builder_;
};

/// Whether bytes can be a segment at all.
inline bool is_segment(Bytes bytes) noexcept {
  return !bytes.empty() && bytes.size() % word_size == 0 &&
         reinterpret_cast<std::uintptr_t>(bytes.data()) % word_size == 0;
}

/// Reads one segment in place. Traversal is bounded by twice its size, nesting by 16.
class SegmentReader {
 public:
  /// `bytes` must be a segment (`is_segment`).
  explicit SegmentReader(Bytes bytes)
      : segment_(kj::arrayPtr(reinterpret_cast<const capnp::word*>(bytes.data()), bytes.size() / word_size)),
        reader_(kj::arrayPtr(&segment_, 1), options(bytes.size() / word_size)) {}

  template <class Root>
  typename Root::Reader root() {
    return reader_.getRoot<Root>();
  }

 private:
  static capnp::ReaderOptions options(std::size_t words) noexcept {
    return {.traversalLimitInWords = 2 * words + 16, .nestingLimit = 16};
  }

  kj::ArrayPtr<const capnp::word> segment_;
  capnp::SegmentArrayMessageReader reader_;
};

/// Bytes that Cap'n Proto would read, and that are wrong all the same.
struct Malformed {
  const char* what;
};

inline void require(bool condition, const char* what) {
  if (!condition) throw Malformed{what};
}

/// Runs `read`, which returns a Result; what Cap'n Proto or `require` refuses becomes `code`.
template <class Read>
auto guarded(errc code, std::string_view what, Read&& read) -> decltype(read()) {
  try {
    return read();
  } catch (const Malformed& malformed) {
    return Error(code, std::string(what).append(": ").append(malformed.what));
  } catch (const kj::Exception& exception) {
    return Error(code, std::string(what).append(": ").append(exception.getDescription().cStr()));
  }
}

}  // namespace peerq::wire
