#pragma once
// What a server has taken on for one client, and whether more may come.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "node/request.hpp"

namespace peerq::remote {

/// The calls of one connection that have no answer yet. **Thread** one at a time.
///
/// What the node works on is bounded in number and in bytes: beyond that nothing more is read. A call that
/// waits for others is not counted there, because what it waits for may be the next call of the same client:
/// a receive with a wait, who asks for an outcome, a send without room. Those are only so many.
class OpenCalls {
 public:
  using Pointer = std::shared_ptr<node::Request>;

  /// Takes a call on, by its `call_number`. `waits`: it may wait for others. A receive gets a smaller
  /// `max_bytes` when many are open, since all may be served at once. **Errors** limit_exceeded: too many
  /// wait; frame_invalid: there is a call of this number.
  Error add(Pointer request, bool waits);
  /// A call that was worked on waits for others now. `stays`: it is none of `waiting`.
  void mark_waiting(std::uint64_t number, bool outlives_connection = false);
  /// Null when there is none.
  Pointer find(std::uint64_t number) const;
  Pointer remove(std::uint64_t number);
  /// The calls that end with the connection: receives, numbered sends, and whatever else waits for others.
  std::vector<Pointer> to_cancel_on_disconnect() const;

  /// Nothing more is to be read.
  bool is_overloaded() const noexcept { return load_.exceeds(1); }
  /// After that: it is to be read again.
  bool has_drained() const noexcept { return !load_.exceeds(2); }

 private:
  struct Call {
    Pointer request;
    std::size_t bytes = 0;
    bool waits = false;
    bool outlives_connection = false;
  };
  /// What the node works on.
  struct Load {
    std::size_t calls = 0;
    std::size_t bytes = 0;
    std::size_t queries = 0;
    /// Any of it is above the limit divided by `part`.
    bool exceeds(std::size_t divisor) const noexcept;
  };

  void count(const Call& call);
  void discount(const Call& call);

  std::map<std::uint64_t, Call> calls_;
  Load load_;
  std::size_t waiting_ = 0;
  /// What all receives may bring.
  std::uint64_t receive_bytes_ = 0;
};

}  // namespace peerq::remote
