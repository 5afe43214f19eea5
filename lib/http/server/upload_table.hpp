#pragma once
// Takes memory back from unfinished requests when the server's buffers are full.
//
// A signature covers the body, so nobody knows who sends a request until it has arrived in full. Unfinished
// requests must therefore not be able to keep others out. The address that holds the most is the one that
// loses its newest request, so that older ones still finish when honest clients overload the server.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>

#include "http/server/usage.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::http::server {

/// The unfinished requests that count against `SizeLimits::buffered_bytes`. **Thread** any.
class UploadTable {
 public:
  /// Identifies an upload. Tickets rise from 1.
  using Ticket = std::uint64_t;
  using Evict = UniqueFunction<void(Ticket)>;

  /// `evict` must arrange that the upload ends soon. It runs at most once, under the table's lock, and never
  /// after `remove`.
  Ticket add(const AddressUsage& address, Evict evict);
  void set_bytes(const AddressUsage& address, Ticket ticket, std::size_t bytes);
  /// To be called for evicted uploads too.
  void remove(const AddressUsage& address, Ticket ticket);

  /// Evicts uploads of addresses that hold more than `requester`, until `sum` will be within `limit` when
  /// they have ended. Returns false if there are not enough of them.
  bool make_room(const AddressUsage& requester, const std::atomic<std::size_t>& sum, std::size_t limit);

 private:
  struct Upload {
    Evict evict;
    std::size_t bytes = 0;
  };
  struct Group {
    std::map<Ticket, Upload> uploads;
    /// The sum over `uploads`.
    std::size_t bytes = 0;
  };

  Group& group_of(const AddressUsage& address, Ticket ticket);

  std::mutex mutex_;
  /// An upload is either in the group of its address or in `evicted_`.
  std::map<const AddressUsage*, Group> by_address_;
  Group evicted_;
  Ticket last_ticket_ = 0;
};

}  // namespace peerq::http::server
