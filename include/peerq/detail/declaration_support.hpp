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

/// Returns a warning about accepted subjects that may be meant as a pattern or a list, or an empty string.
PEERQ_API std::string subjects_warning(const GivenSubscription& given);

// These refuse declarations that the engine accepts, but that would not do what they seem to say (S9, S100).
// What is stored already passes. **Errors** invalid_argument.

/// For a declaration that names no durability: a new queue would get `implied`.
PEERQ_API Result<void> check_durability(std::string_view queue, Durability existing, Durability implied);
/// For a new queue or topic.
PEERQ_API Result<void> check_name_fits_type(std::string_view name, QueueType type);
/// `stored` is null for a new queue.
PEERQ_API Result<void> check_deduplication(const QueueOptions& wanted, const QueueOptions* stored);
/// Refuses an empty subject, and a pattern. `stored` is null for a new subscription.
PEERQ_API Result<void> check_new_subjects(const Subjects& wanted, const Subjects* stored);
/// The subjects of a subscriber that had `stored`, after it has subscribed again.
PEERQ_API Result<Subjects> resubscribed(const GivenSubscription& given, const Subjects& stored,
                                        Resubscribe how);

/// Exempts the service from the first four of these checks. It is for a caller that recreates what was stored
/// elsewhere, or that follows Celery's rules.
PEERQ_API void trust_declarations(QueueService& service);

/// As `QueueService::delete_queue`, but returns the warning instead of logging it. It is empty unless other
/// queues have lost their dead-letter queue.
PEERQ_API Result<std::string> delete_queue_with_warning(QueueService& service, std::string_view name,
                                                        bool force);

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
