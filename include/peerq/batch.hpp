#pragma once
// Reduces the results of a batch call to one.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "peerq/base/result.hpp"

namespace peerq {

/// A batch call succeeds even if its items fail. This returns the items' values if all of them succeeded:
///
///   peerq::all_succeeded(queue.erase(deliveries)).value();
///
/// **Errors** that of the call; else that of the first item whose outcome is unknown, or of the first that
/// failed. It undoes nothing: the items that succeeded have taken effect.
template <class T>
Result<std::vector<T>> all_succeeded(Result<std::vector<Result<T>>> batch) {
  if (!batch) return std::move(batch).error();
  std::vector<T> values;
  values.reserve(batch->size());
  const Result<T>* reported = nullptr;
  const auto is_unknown = [](const Result<T>& item) { return item.error().happened() == Happened::unknown; };
  for (Result<T>& item : *batch) {
    if (item) {
      values.push_back(std::move(*item));
    } else if (reported == nullptr || (is_unknown(item) && !is_unknown(*reported))) {
      reported = &item;
    }
  }
  if (reported == nullptr) return values;
  const Error& error = reported->error();
  return Error(error.code, std::to_string(values.size()) + " of " + std::to_string(batch->size()) +
                               " items succeeded; item " + std::to_string(reported - batch->data()) + ": " +
                               (error.detail.empty() ? std::string(text_of(error.code)) : error.detail));
}

}  // namespace peerq

#include "peerq/base/header_end.ipp"
