#pragma once
// What an imported message brings from the queue that it was exported from.
#include "peerq/base/header_begin.ipp"

#include <cstdint>

#include "peerq/base/time.hpp"
#include "peerq/engine/rows/rows.hpp"

namespace peerq::engine {
inline namespace v1 {

/// The content of `SendItem::past`. It is part of an entry, and no table stores it.
struct MessagePast {
  /// 0 = now.
  WallTime first_sent;
  std::uint32_t receive_count = 0;
  bool parked = false;
  bool dead_lettered = false;
  NoteRow note;

  static void layout(auto& archive, auto& past) {
    archive.field(past.first_sent);
    archive.field(past.receive_count);
    archive.field(past.parked);
    archive.field(past.dead_lettered);
    NoteRow::layout(archive, past.note);
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
