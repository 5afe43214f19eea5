#pragma once
// Holds the requests that wait to become part of an entry, and decides their order.
//
// Most requests are *prompt*: they go first, in their order of arrival. The other requests wait in
// *backlogs*, which take turns when no prompt request is left. A queue can have two backlogs. One holds the
// sends that `Intake` holds back while the shard is busy. The other holds the settlements that were too large
// for one entry and are only partly applied.
//
// Some new requests must not overtake a backlog (see `must_follow`). There are two ways to keep that order:
// - A settlement or a receive joins the end of the backlog.
// - Any other request, such as a transaction or a purge, makes all requests of the backlog prompt, and is
//   added after them. If it waited in the backlog instead, later sends could overtake it.
//
// The order matters, for example, for a delete, which must not overtake a send of the same caller. The send
// may carry the result of processing the deleted message, so a crash between the two requests would lose both
// the message and its result.

#include <cstddef>
#include <cstdint>
#include <map>
#include <unordered_map>
#include <utility>

#include "call/gauge.hpp"
#include "call/inline.hpp"
#include "call/request.hpp"
#include "node/shard/slot_queue.hpp"

namespace peerq::node {

/// Stores each request in a *slot*. A removed request leaves its slot empty, so that a cancellation takes
/// constant time.
/// **Thread** the shard's strand.
class Pending {
 public:
  /// Adds a request as prompt, unless it must follow a backlog. `bytes` is its approximate size in an entry.
  void push(RequestPointer request, std::size_t bytes);
  /// Adds a send to the backlog of its queue.
  void push_backlog(RequestPointer request, std::size_t bytes);
  /// Adds a partly applied settlement to its queue's backlog of settlements. It need not follow any other
  /// backlog, because the requests that it had to follow were proposed before its first entry.
  void push_continued(RequestPointer request, std::size_t bytes);

  /// Returns the request to propose next, or null. Backlogs are considered only if `with_backlogs`.
  PEERQ_INLINE const Request* next(bool with_backlogs) const {
    if (has_prompt()) return slots_[prompt_.front() - passed_].get();
    return with_backlogs ? next_of_backlogs() : nullptr;
  }
  /// Removes and returns the request that `next(true)` returns, which must not be null.
  RequestPointer take_next();
  void remove(const Request& request);
  void clear();

  bool empty() const noexcept { return slots_.empty(); }
  bool has_prompt() const noexcept { return !prompt_.empty(); }
  bool has_backlogs() const noexcept { return !backlogs_.empty(); }
  bool has_backlog(QueueId queue) const { return backlogs_.contains({queue, Content::sends}); }
  const Gauge& bytes() const noexcept { return bytes_; }
  /// Returns the number of slots, including empty slots.
  std::size_t size() const noexcept { return slots_.size(); }
  /// Iterates over all slots in order of arrival. A slot is null if its request was removed.
  auto begin() const noexcept { return slots_.begin(); }
  auto end() const noexcept { return slots_.end(); }

 private:
  /// A list of waiting requests, oldest first. Each request is given by its *position*, which is the serial
  /// number of its slot. The first position always refers to an occupied slot.
  using Line = SlotQueue<std::uint64_t>;

  /// The callers, or the sessions, that have requests in a `Line`, each with the position of its last
  /// request.
  class Sources {
   public:
    /// Records `source` as the caller or session of the last request in `line`. Does nothing if `source` is
    /// 0.
    void add(std::uint64_t source, const Line& line);
    bool contains(std::uint64_t source, const Line& line) const;

   private:
    std::unordered_map<std::uint64_t, std::uint64_t> last_positions_;
  };

  struct Backlog {
    Line line;
    Sources callers;
    Sources sessions;
  };
  enum class Content : std::uint8_t { sends, settlements };
  using Key = std::pair<QueueId, Content>;
  using Backlogs = std::map<Key, Backlog>;

  static bool must_follow(const Request& request, QueueId queue, const Backlog& backlog);
  Key backlog_to_join(const Request& request) const;
  void hurry_backlogs_before(const Request& request, Key except);
  void push_beside_backlogs(RequestPointer&& request, std::size_t bytes);
  void add_to_backlog(Key key, RequestPointer request, std::size_t bytes);
  void add(Line& line, RequestPointer&& request, std::size_t bytes);
  RequestPointer take(std::uint64_t position);
  void skip_removed(Line& line) const;
  void trim_backlog(Key key);
  const Request* next_of_backlogs() const;
  Backlogs::const_iterator next_backlog() const;

  /// All pending requests, in order of arrival. The first slot is never empty.
  SlotQueue<RequestPointer> slots_;
  /// The number of slots that were removed from the front. A request's index in `slots_` is its position
  /// minus this number.
  std::uint64_t passed_ = 0;
  Line prompt_;
  /// The backlogs. A backlog is erased as soon as it is empty.
  Backlogs backlogs_;
  /// The backlog that had the last turn.
  Key last_turn_;
  Gauge bytes_;
};

}  // namespace peerq::node
