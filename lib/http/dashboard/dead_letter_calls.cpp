#include "http/dashboard/dead_letter_calls.hpp"

#include <vector>

#include "peerq/dead_letter_search.hpp"

namespace peerq::http::dashboard {
namespace {

std::vector<MessageId> parse_id_list(std::string_view list) {
  constexpr std::string_view separators = ", \t";
  std::vector<MessageId> ids;
  std::size_t begin = list.find_first_not_of(separators);
  while (begin != std::string_view::npos) {
    const std::size_t end = list.find_first_of(separators, begin);
    ids.push_back(parse_message_id(list.substr(begin, end - begin)).value());
    begin = list.find_first_not_of(separators, end);
  }
  return ids;
}

DeadLetterOptions step_options(const CallArguments& arguments, const std::stop_token& stop = {}) {
  DeadLetterOptions options;
  options.filter.cause = arguments.enumerator("cause", FailureCause::attempts);
  options.filter.reason = arguments.optional_text("reason");
  options.filter.exact_reason = arguments.optional_text("exact_reason");
  options.filter.source = arguments.optional_text("source");
  options.filter.text = arguments.optional_text("text");
  options.filter.attribute = arguments.optional_text("attribute");
  options.filter.attribute_value = arguments.optional_text("attribute_value");
  if (const auto ids = arguments.optional_text("ids")) options.filter.ids = parse_id_list(*ids);
  const std::string parked = arguments.text("parked");
  if (!parked.empty() && parked != "true" && parked != "false")
    CallArguments::refuse("parked must be true or false");
  options.filter.parked = parked == "true";
  options.cursor = arguments.text("cursor");
  options.stop = stop;
  return options;
}

}  // namespace

Json search_step(const Queue& queue, const CallArguments& arguments, const std::stop_token& stop) {
  DeadLetterOptions options = step_options(arguments, stop);
  if (const auto limit = arguments.number<std::size_t>("limit"); limit != 0) options.max_messages = limit;
  return view_of(search_dead_letters(queue, options).value());
}

Json count_step(const Queue& queue, const CallArguments& arguments, const std::stop_token& stop) {
  return view_of(count_dead_letters(queue, step_options(arguments, stop)).value());
}

Json retry_step(const Queue& queue, const CallArguments& arguments) {
  DeadLetterOptions options = step_options(arguments);
  options.target = arguments.text("target");
  return view_of(retry_dead_letters(queue, options).value());
}

Json delete_step(const Queue& queue, const CallArguments& arguments) {
  return view_of(delete_dead_letters(queue, step_options(arguments)).value());
}

}  // namespace peerq::http::dashboard
