#pragma once
// The bytes in which readiness, metrics and their options travel (docs/contributing/wire_formats.md,
// reports).

#include <cstddef>
#include <string>

#include "peerq/base/bytes.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/base/result.hpp"
#include "peerq/metrics.hpp"

namespace peerq::detail {

/// The most items of a list. That many queues with the longest names take 28 MB, which fits into an answer.
inline constexpr std::size_t report_list_max = limits::queues_max;

/// `Report` is `Readiness`, `Metrics`, `MetricsOptions`, `BridgeStatus` or a vector of the last.
template <class Report>
std::string encode_report(Report report);

/// **Errors** frame_invalid.
template <class Report>
Result<Report> decode_report(Bytes bytes);

}  // namespace peerq::detail
