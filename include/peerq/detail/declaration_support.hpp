#pragma once
// What the library and the command line tool share when they declare queues, topics and subscriptions. It is
// not part of the stable API.
#include "peerq/base/header_begin.ipp"

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/export.hpp"
#include "peerq/queue_service.hpp"
#include "peerq/topic.hpp"

namespace peerq::detail {

/// The durability of a new queue for which the user has named none (S114).
PEERQ_API Durability default_durability(const QueueService& service);

using Subjects = std::vector<std::string>;

/// Declares a topic together with its subscriptions, so that no publish misses one of them (S111). A new
/// topic is placed beside its subscribers, which should exist. If one does not, the subscriptions follow one
/// by one. The result is then a warning that says so, and otherwise empty.
/// **Errors** as `QueueService::declare_topic` and `Topic::subscribe`.
PEERQ_API Result<std::string> declare_subscribed_topic(QueueService& service, std::string_view name,
                                                       const TopicOptions& options,
                                                       const std::map<std::string, Subjects>& subscribers);

/// Writes the subjects of a queue as the user would type them. There is at least one.
using SubjectSyntax = std::string (*)(std::string_view queue, const Subjects& subjects);

/// A subscription as the user gave it.
struct GivenSubscription {
  std::string_view topic;
  std::string_view queue;
  const Subjects& subjects;
  /// Null for the list of strings that a program passes.
  SubjectSyntax syntax = nullptr;
};

// Each of these returns a warning, or an empty string.

/// For subjects that look like a pattern of another broker, or like a list in one string.
PEERQ_API std::string subjects_warning(const GivenSubscription& given);
/// For a subscription that had the subjects `before`, unless it keeps all of them.
PEERQ_API std::string replacement_warning(const GivenSubscription& given, const Subjects& before);
/// For a declaration that implies the durability `sync`, and finds a queue that has `existing`.
PEERQ_API std::string durability_warning(std::string_view queue, Durability existing);

/// Tells the service that its caller reads rates with a unit, as in `1/m`. It then does not warn of slow
/// ones.
PEERQ_API void note_rates_have_units(QueueService& service);

/// As `QueueService::delete_queue`, but returns the warning instead of logging it. It is empty unless other
/// queues have lost their dead-letter queue.
PEERQ_API Result<std::string> delete_queue_with_warning(QueueService& service, std::string_view name,
                                                        bool force);

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
