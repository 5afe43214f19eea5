#pragma once
// Checks changes of queues and topics before the first is made, by the rules that the catalog will apply.
// What only the catalog knows, such as the room for shards, can still refuse one later.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tools/peerq/tool.hpp"

namespace peerq::tool {

struct PlanWarning {
  NamedOption option;
  std::string text;
};

/// Its calls throw a `Failure`: that of the service, or the one that the change would get.
class QueuePlan {
 public:
  /// Without a service, nothing is assumed about the queues that were not planned.
  explicit QueuePlan(QueueService* service) noexcept : service_(service) {}

  /// The queue's options after the changes so far; null if it will not exist. It refuses a topic's name.
  const QueueOptions* find(const std::string& name);
  /// Plans to create the queue or to change its options.
  void add(const std::string& name, QueueOptions wanted);
  /// Checks the options by themselves. Unchanged windows pass even if their zone is missing.
  void check_options(const std::string& name, QueueOptions& wanted);
  /// `wanted`, with the existing values of the options that only say how to create the queue.
  QueueOptions as_update(const std::string& name, QueueOptions wanted);
  /// Checks the options that `as_update` replaces. Returns a warning for each that may have been right until
  /// a queue was spread.
  std::vector<PlanWarning> check_placement(const std::string& name, const QueueOptions& wanted);

  /// Whether a queue or a topic will have this name.
  bool has(const std::string& name) { return find_planned(name) != nullptr; }
  /// Whether a spread queue or topic will have this name.
  bool is_spread(const std::string& name);
  /// The placement that the service gives to a queue or topic that names none.
  QueuePlacement default_placement() const;
  /// As `find`, for a topic.
  const QueueOptions* find_topic(const std::string& name);
  /// Plans to create the topic, or checks that it has these options.
  void add_topic(const std::string& name, const QueueOptions& given);
  /// The defaults of a new queue that is to subscribe to the topic.
  QueueOptions subscriber_defaults(const std::string& topic);
  /// The subjects that the queue has in a planned topic; null if it is no subscriber.
  const std::vector<std::string>* subjects_of(const std::string& topic, const std::string& queue);
  /// Plans a subscription to a planned topic, and returns whether that changes anything.
  bool subscribe(const std::string& topic, const std::string& queue,
                 const std::vector<std::string>& subjects);

 private:
  struct Planned {
    QueueOptions options;
    /// Equal for spread queues that are beside each other.
    std::string family;
    /// It has been spread since its creation.
    bool is_spread_later = false;
    bool is_topic = false;
    /// Of a topic: the subjects of each subscriber.
    std::map<std::string, std::vector<std::string>> subscriptions = {};
  };

  const Planned* find_planned(const std::string& name);
  std::optional<Planned> existing_topic(const std::string& name) const;
  const QueueOptions* find_of_kind(const std::string& name, bool is_topic);
  void check_update(const std::string& name, const Planned& now, const QueueOptions& wanted) const;
  void place(Planned& queue);
  /// The hops of the longest chain of dead-letter queues that ends in this queue, up to the limit.
  std::size_t longest_source_chain(const std::string& name);
  void check_dead_letter_queue(const std::string& name, const Planned& queue, std::size_t hops_before);

  QueueService* service_;
  std::map<std::string, std::optional<Planned>> queues_;
  /// Pairs of a dead-letter queue and a source. `queues_` tells whether a later change has ended the link.
  std::set<std::pair<std::string, std::string>> sources_;
  /// Whether `sources_` has the links of the service's queues too.
  bool has_listed_ = false;
};

}  // namespace peerq::tool
