#include "tools/peerq/bridge/exec.hpp"

#include <fmt/format.h>

#include <map>
#include <optional>
#include <stop_token>
#include <string_view>
#include <utility>

#include "tools/peerq/bridge/shell_command.hpp"
#include "tools/peerq/commands/queue_command.hpp"

namespace peerq::tool {

namespace {

/// The keys are those of peerq receive --json, and what remains of the time-to-live.
Json bridge_message_as_json(const BridgeMessage& message) {
  Json out{{"id", message.id}};
  put_time_point(out, "sent_at", message.sent_at);
  out["priority"] = message.priority;
  if (message.time_to_live) out["time_to_live_ms"] = message.time_to_live->count();
  if (!message.correlation_id.empty()) put_bytes(out, "correlation_id", message.correlation_id);
  if (!message.group_id.empty()) put_bytes(out, "group_id", message.group_id);
  if (!message.subject.empty()) put_bytes(out, "subject", message.subject);
  put_attributes(out, message.attributes);
  put_bytes(out, "body", message.body);
  return out;
}

/// Collects the verdicts of one batch. They are matched by id and never by position, because a missing line
/// would then delete a message that was not stored.
class VerdictReader {
 public:
  explicit VerdictReader(BridgeFunction::Batch batch) : batch_(batch) {
    for (const BridgeMessage& message : batch) verdicts_.try_emplace(message.id);
  }

  void read(std::string_view line) {
    if (line.find_first_not_of(" \t\r") == std::string_view::npos) return;
    const Json answer = Json::parse(line, nullptr, /*allow_exceptions=*/false);
    const auto entry = verdicts_.find(text_at(answer, "id"));
    std::optional<BridgeVerdict> verdict = verdict_in(answer);
    if (entry == verdicts_.end() || !verdict) {
      if (first_stray_line_.empty()) first_stray_line_ = line.substr(0, 100);
      return;
    }
    if (entry->second && entry->second->kind != verdict->kind)
      verdict = BridgeVerdict::retry("the command gave different verdicts for one message");
    entry->second = std::move(verdict);
  }

  /// Returns a verdict for each message, in order. `ending` says how the command ended.
  BridgeFunction::Verdicts finish(const std::string& ending) const {
    std::string reason = fmt::format("the command {}, and gave no verdict for a message", ending);
    if (!first_stray_line_.empty()) {
      reason += R"(; expected {"id":ID,"verdict":"stored"}, with the id of the message, but got: )";
      reason += printable(first_stray_line_);
    }
    BridgeFunction::Verdicts all;
    for (const BridgeMessage& message : batch_)
      all.push_back(verdicts_.at(message.id).value_or(BridgeVerdict::retry(reason)));
    return all;
  }

 private:
  /// Empty unless `answer` is an object with such a string.
  static std::string text_at(const Json& answer, const char* key) {
    const auto found = answer.find(key);
    if (found == answer.end() || !found->is_string()) return {};
    return found->get<std::string>();
  }

  static std::optional<BridgeVerdict> verdict_in(const Json& answer) {
    const std::string word = folded(text_at(answer, "verdict"));
    if (word == "stored") return BridgeVerdict::stored();
    std::string reason = text_at(answer, "reason");
    if (reason.empty()) reason = "the command answered " + word;
    if (word == "retry") return BridgeVerdict::retry(reason);
    if (word == "refused") return BridgeVerdict::refused(reason);
    return std::nullopt;
  }

  BridgeFunction::Batch batch_;
  /// Has an entry for the id of each message.
  std::map<std::string, std::optional<BridgeVerdict>> verdicts_;
  /// The beginning of the first line that was no verdict, to explain why one is missing.
  std::string first_stray_line_;
};

}  // namespace

BridgeFunction exec_destination(std::string command) {
  return [text = std::move(command)](BridgeFunction::Batch batch, const std::stop_token& stop) {
    std::string input;
    for (const BridgeMessage& message : batch) input += json_text(bridge_message_as_json(message)) + '\n';
    // A command may answer with the whole message and its verdict, and escape more characters than we do.
    const std::size_t line_max = 6 * input.size() + 65'536;
    VerdictReader reader(batch);
    const auto on_line = [&reader](std::string_view line) { reader.read(line); };
    const std::string ending = run_shell_command({text, input, line_max, on_line}, stop);
    return reader.finish(ending);
  };
}

}  // namespace peerq::tool
