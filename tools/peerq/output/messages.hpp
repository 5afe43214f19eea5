#pragma once
// Standard output for `receive`, which must know whether a message has arrived before it deletes it.

#include <chrono>
#include <cstdint>
#include <string>

namespace peerq::tool {

/// A successful write to a pipe proves nothing, because the kernel discards the buffer when the reader exits.
/// So this class puts one message at a time into a pipe, and reports it as written when the pipe is empty.
class MessageOutput {
 public:
  using Clock = std::chrono::steady_clock;
  enum class State : std::uint8_t { written, pending, closed };

  /// With `await_reader` false, a pipe is treated like a file.
  explicit MessageOutput(bool await_reader);

  /// Starts the next message. The previous one must have been written.
  void begin(std::string text);
  /// Continues with the message until `deadline`, but tries at least once. Throws `Failure` if a write fails.
  State advance(Clock::time_point deadline);
  /// Makes what was written durable, if the output is a file. Throws `Failure`.
  void sync() const;

  bool awaits_reader() const noexcept { return awaits_reader_; }
  /// Whether the reader of the pipe has taken any of what was written.
  bool reader_has_started() const;
  void stop_awaiting_reader() noexcept { awaits_reader_ = false; }
  /// Whether this is a pipe or socket, whose reader can go away.
  bool can_close() const noexcept { return can_close_; }
  bool is_closed() const;

 private:
  State write_rest(Clock::time_point deadline);

  bool is_file_ = false;
  bool can_close_ = false;
  bool awaits_reader_ = false;
  std::string text_;
  /// How much of `text_` the kernel has accepted.
  std::size_t offset_ = 0;
  /// How much of the earlier messages it has accepted.
  std::uint64_t earlier_bytes_ = 0;
};

}  // namespace peerq::tool
