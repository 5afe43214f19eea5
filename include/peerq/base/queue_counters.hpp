#pragma once
// The list of a queue's counters, for the code that copies, adds or prints all of them. This is not part of
// the stable API.
#include "peerq/base/header_begin.ipp"

#include <cstdint>

namespace peerq::detail {

template <class Counters>
struct QueueCounter {
  /// The name in JSON, C and Python.
  const char* name;
  std::uint64_t Counters::* field;
};

/// `Counters` is `QueueStatistics` or `engine::QueueRow`, which use the same names.
template <class Counters>
inline constexpr QueueCounter<Counters> queue_counters[] = {
    {"ready", &Counters::ready},
    {"delayed", &Counters::delayed},
    {"in_flight", &Counters::in_flight},
    {"parked", &Counters::parked},
    {"held", &Counters::held},
    {"parked_groups", &Counters::parked_groups},
    {"paused_groups", &Counters::paused_groups},
    {"moving", &Counters::moving},
    {"bytes", &Counters::bytes},
    {"sent", &Counters::sent},
    {"arrived", &Counters::arrived},
    {"received", &Counters::received},
    {"redelivered", &Counters::redelivered},
    {"deleted", &Counters::deleted},
    {"expired", &Counters::expired},
    {"dead_lettered", &Counters::dead_lettered},
    {"purged", &Counters::purged},
    {"cancelled", &Counters::cancelled},
    {"dropped", &Counters::dropped},
    {"redriven", &Counters::redriven},
    {"duplicates", &Counters::duplicates},
};

template <class Counters>
void add_queue_counters(Counters& total, const Counters& part) noexcept {
  for (const auto& counter : queue_counters<Counters>) total.*counter.field += part.*counter.field;
}

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
