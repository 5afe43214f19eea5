#include "harness/sim/spread/unseen_receives.hpp"

namespace peerq::test {

void UnseenReceives::note_answer(std::uint64_t tag, history::Operation call, bool has_messages) {
  call.outcome = history::Outcome::info;
  answers_.emplace(tag, Answer{std::move(call), has_messages});
}

std::vector<history::Operation> UnseenReceives::find() const {
  std::vector<history::Operation> unseen;
  for (const auto& [tag, answer] : answers_) {
    const auto entries = entries_.find(tag);
    if (entries != entries_.end() && entries->second.size() > (answer.has_messages ? 1U : 0U))
      unseen.push_back(answer.call);
  }
  return unseen;
}

}  // namespace peerq::test
