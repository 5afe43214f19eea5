// peerq explain: why a message is not being delivered.

#include "peerq/explain.hpp"

#include "peerq/dead_letter.hpp"
#include "peerq/detail/enum_words.hpp"
#include "tools/peerq/commands/command_set.hpp"
#include "tools/peerq/commands/queue_command.hpp"

namespace peerq::tool {

namespace {

Json holds_of(const Explanation& explanation) {
  Json holds = Json::array();
  for (const Hold& hold : explanation.holds) {
    Json one{{"kind", detail::enum_word(hold.kind)}};
    if (hold.until) put_time_point(one, "until", *hold.until);
    if (!hold.receipt.empty()) one["receipt"] = hold.receipt;
    holds.push_back(std::move(one));
  }
  return holds;
}

void explain_message(const Common& common, const Queue& queue, const std::string& id) {
  const MessageId message = need(parse_message_id(id));
  const Explanation why = need(queue.explain(message));
  std::string text = to_string(why);
  Json out{{"id", id}, {"status", detail::enum_word(why.status)}, {"holds", holds_of(why)}};
  // A message whose body is corrupt cannot be read, but can still be explained.
  if (const auto is_one = is_dead_letter(queue, message); is_one && *is_one) {
    out["dead_letter"] = true;
    if (const auto expiry = need(dead_letter_expiry(queue, message))) {
      put_time_point(out, "expires_at", *expiry);
      text = why.holds.empty() ? "" : text + "; ";
      text += "it expires at " + text_of(*expiry) + " unless it is retried, redriven, cancelled or received";
    } else if (why.holds.empty()) {
      text = "it stays here until it is retried, redriven, cancelled or received";
    }
    text = "a dead letter: " + text;
  }
  out["text"] = text;
  say(common, printable(text), out);
}

}  // namespace

void add_explain(CLI::App& app, const Common& common) {
  const CommandSet<std::string> add{app, common};
  auto* command = add("explain", "Show what keeps a message from being delivered", explain_message);
  command->add_option("id", *add.wanted, "Id of the message")->required();
  examples(command, {"peerq explain orders ID"});
}

}  // namespace peerq::tool
