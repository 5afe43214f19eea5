// Starts a redrive in the parts of a queue (S39, S84). Each part runs a redrive of its own, so the message
// limit and the rate must be divided beforehand. To divide them, this file counts the messages that each part
// has to move.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "call/redrive_filter.hpp"
#include "call/reply_queues.hpp"
#include "node/routing/parts/parts.hpp"
#include "peerq/engine/commands/empty_redrive.hpp"

namespace peerq::routing {
namespace {

/// The messages of a part are counted by reading them in pages. At most this many pages are read from each
/// part, so that a deep queue does not make the call time out.
constexpr unsigned redrive_pages_max = 100;

/// Divides `left` by `takers`, rounding up. Subtracts that share from `left`, and returns the share.
template <class Number>
Number take_share(Number& left, std::size_t takers) {
  const auto share = static_cast<Number>(left / takers + (left % takers != 0 ? 1 : 0));
  left -= share;
  return share;
}

/// **Thread** any; each step begins when the requests of the previous one have ended.
class RedriveStarter : public std::enable_shared_from_this<RedriveStarter> {
 public:
  RedriveStarter(Router& router, RequestPointer whole, SpreadQueue queue)
      : router_(router),
        whole_(std::move(whole)),
        queue_(std::move(queue)),
        command_(*node::command_if<engine::StartRedrive>(*whole_)),
        parts_(queue_->shards.size()),
        unassigned_(command_.max_messages) {}

  /// Asks each part for the status of its last redrive, and whether it has already applied this call.
  void read_statuses() {
    Requests questions;
    for (std::size_t part = 0; part < parts_.size(); ++part) {
      questions.push_back(question(part, node::ReadRedrive{}));
      questions.push_back(ask_if_applied(whole_, *queue_, part));
    }
    submit(std::move(questions), &RedriveStarter::check_statuses);
  }

 private:
  struct Part {
    /// The position at which the count of this part's messages continues. It is empty when the count is
    /// finished.
    std::optional<Sequence> next = Sequence{0};
    /// The number of messages that the part is to move. If the redrive has no limit, it matters only whether
    /// this number is 0.
    std::uint64_t messages = 0;
  };

  bool is_limited() const noexcept { return command_.max_messages != 0; }
  std::size_t uncounted_parts() const {
    return static_cast<std::size_t>(
        std::ranges::count_if(parts_, [](const Part& part) { return part.next.has_value(); }));
  }

  /// Returns a query for one part. The query is made with the node's own rights, because a user may start a
  /// redrive without having the right to read the queue.
  RequestPointer question(std::size_t part, const auto& query) const {
    auto request = query_for_part(whole_, *queue_, part, query);
    request->origin = {};
    return request;
  }

  RequestPointer start_request(std::size_t part, engine::StartRedrive own) const {
    own.queue = engine::part_id(*queue_, part);
    own.target = target_for_part(*router_.catalog(), own.target, *queue_, part);
    return request_for_part<node::CommandRequest>(whole_, *queue_, part, engine::CommandBody(own));
  }

  /// Sends the requests, and calls `then` if all of them succeed. Otherwise ends the call with their error.
  void submit(Requests requests, void (RedriveStarter::*then)(const Requests&)) {
    router_.fan_out(whole_, std::move(requests), [self = shared_from_this(), then](const Requests& ended) {
      if (Error error = joint_result(ended); error != errc::ok)
        return self->router_.end(self->whole_, std::move(error));
      (self.get()->*then)(ended);
    });
  }

  /// Uses the parts' answers to decide on the next step. The call may be a retry that some parts have already
  /// applied:
  /// - If all parts have applied it, it is sent to them again, and they only repeat their stored replies.
  /// - If only some have, and the redrive has a message limit, the call fails. Those parts have moved
  ///   messages since, so a new count would divide the limit differently.
  void check_statuses(const Requests& answers) {
    std::size_t applied = 0;
    bool is_running = false;
    for (std::size_t part = 0; part < parts_.size(); ++part) {
      const auto& last = node::result_in<node::ReadRedrive>(answers[2 * part]).row;
      is_running = is_running || (last && !last->finished);
      if (was_applied(answers[2 * part + 1])) ++applied;
    }
    if (applied == 0 && is_running)
      return router_.end(whole_, {errc::in_use, "a redrive of this queue is running; stop it first"});
    if (applied == parts_.size() || (!is_limited() && command_.rate == 0)) return start_undivided();
    if (applied == 0 || !is_limited()) {
      if (is_counted_) {
        start_divided();
      } else {
        read_pages();
      }
      return;
    }
    router_.end(whole_, partly_applied());
  }

  void read_pages() {
    Requests questions;
    for (std::size_t part = 0; part < parts_.size(); ++part) {
      if (const auto next = parts_[part].next) questions.push_back(question(part, node::redrive_page(*next)));
    }
    submit(std::move(questions), &RedriveStarter::count_pages);
  }

  void count_pages(const Requests& answers) {
    const auto catalog = router_.catalog();
    const auto would_move = [&](const engine::MessageInfo& message) {
      return node::is_selected(command_, message) &&
             (command_.target != QueueId() || catalog->find_part(message.note.source) != nullptr);
    };
    auto answer = answers.begin();
    for (Part& part : parts_) {
      if (!part.next) continue;
      const engine::MessagePage& page = node::result_in<node::ReadPage>(*answer++);
      const auto found = static_cast<std::uint64_t>(std::ranges::count_if(page.messages, would_move));
      const std::uint64_t assigned = std::min(found, unassigned_);
      unassigned_ -= assigned;
      part.messages += is_limited() ? assigned : found;
      part.next = is_limited() || found == 0 ? page.next : std::nullopt;
    }
    const bool has_enough = is_limited() && unassigned_ == 0;
    if (!has_enough && uncounted_parts() != 0 && ++pages_ < redrive_pages_max) return read_pages();
    assign_rest();
    is_counted_ = true;
    // Read the statuses again. During the count, another redrive or a delayed attempt of this call may have
    // started to move messages.
    read_statuses();
  }

  /// Divides the rest of the message limit among the parts whose count is incomplete, because they may have
  /// more messages. If there is no such part, the part with the most messages gets the rest, so that at least
  /// one part has a share.
  void assign_rest() {
    std::size_t takers = uncounted_parts();
    for (Part& part : parts_) {
      if (part.next) part.messages += is_limited() ? take_share(unassigned_, takers--) : 1;
    }
    std::ranges::max_element(parts_, {}, &Part::messages)->messages += is_limited() ? unassigned_ : 1;
  }

  void start_divided() {
    std::size_t takers =
        parts_.size() - static_cast<std::size_t>(std::ranges::count(parts_, 0U, &Part::messages));
    std::uint32_t rate_left = command_.rate;
    Requests starts;
    for (std::size_t part = 0; part < parts_.size(); ++part) {
      engine::StartRedrive own = command_;
      if (is_limited()) own.max_messages = parts_[part].messages;
      if (parts_[part].messages == 0) {
        own.causes = engine::empty_redrive_causes;
        own.rate = 0;
      } else if (own.rate != 0) {
        own.rate = std::max(take_share(rate_left, takers--), 1U);
      }
      starts.push_back(start_request(part, own));
    }
    submit(std::move(starts), &RedriveStarter::finish);
  }

  void start_undivided() {
    Requests starts;
    for (std::size_t part = 0; part < parts_.size(); ++part) starts.push_back(start_request(part, command_));
    submit(std::move(starts), &RedriveStarter::finish);
  }

  void finish(const Requests& /*started*/) { router_.end(whole_); }

  Router& router_;
  const RequestPointer whole_;
  const SpreadQueue queue_;
  const engine::StartRedrive& command_;
  std::vector<Part> parts_;
  /// How much of the limit has not been assigned to a part yet; 0 if the redrive has no limit.
  std::uint64_t unassigned_;
  unsigned pages_ = 0;
  bool is_counted_ = false;
};

/// Checks the caller's rights before the messages are counted, so that an unauthorized caller cannot make the
/// node read the parts. The parts check the same rights again.
Error check_may_redrive(const node::Request& request, const engine::QueueConfig& queue,
                        const node::CatalogView& catalog) {
  const PrincipalId principal = request.origin.principal;
  if (catalog.permissions->administrator(principal)) return {};
  if (Error error = catalog.permissions->check(principal, engine::StartRedrive::traits.right, queue.name);
      error != errc::ok)
    return error;
  const node::QueuePlace* const target =
      catalog.queues.find(node::command_if<engine::StartRedrive>(request)->target);
  if (target == nullptr || node::is_reply_queue(target->name)) return {};
  return catalog.permissions->check(principal, Right::send, target->name);
}

}  // namespace

QueueId target_for_part(const node::CatalogView& catalog, QueueId target, const engine::QueueConfig& queue,
                        std::size_t part) {
  const SpreadQueue spread = find_spread(catalog, target);
  return spread != nullptr && engine::is_beside(*spread, queue) ? engine::part_id(target, part) : target;
}

void route_redrive(Router& router, const RequestPointer& request, const SpreadQueue& queue) {
  if (Error error = check_may_redrive(*request, *queue, *router.catalog()); error != errc::ok)
    return router.end(request, std::move(error));
  std::make_shared<RedriveStarter>(router, request, queue)->read_statuses();
}

}  // namespace peerq::routing
