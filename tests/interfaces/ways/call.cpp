// Makes one call of defaults.py through the C++ interface: DIRECTORY CALL ARGUMENT... NAME=VALUE...

#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <iostream>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/input.hpp"
#include "peerq/detail/enum_words.hpp"
#include "peerq/detail/parameters.hpp"
#include "peerq/node.hpp"

namespace {

namespace detail = peerq::detail;
using Options = std::multimap<std::string, std::string>;

/// Sets the options of a queue that are among `given`, and names them in the declaration.
peerq::QueueOptions read_queue_options(const Options& given, peerq::QueueDeclaration& named) {
  peerq::QueueOptions options;
  for (const detail::QueueOption& option : detail::queue_option_table()) {
    const auto found = given.find(std::string(option.name));
    if (found == given.end()) continue;
    detail::input::QueueParameter(option).read(option.name, found->second, options).value();
    option.field.declare(options, named);
  }
  return options;
}

peerq::SubscribeOptions subscribe_options(const Options& given, const peerq::QueueDeclaration& named) {
  peerq::SubscribeOptions options{.queue = named};
  for (const auto& [name, value] : given) {
    if (name == "subjects") options.subjects.push_back(value);
    if (name == "resubscribe") options.resubscribe = detail::enum_of_word<peerq::Resubscribe>(value).value();
  }
  return options;
}

peerq::SendOptions send_options(const Options& given) {
  peerq::SendOptions options;
  for (const auto& [name, value] : given) {
    if (name == "deliver_at") options.deliver_at.emplace(detail::input::read_time(value).value());
    if (name == "delay") options.delay = detail::input::read_duration(value).value();
    if (name == "timeout") options.timeout = detail::input::read_duration(value).value();
    if (name == "priority") options.priority = static_cast<std::uint8_t>(std::stoi(value));
    if (name == "deduplication_id") options.deduplication_id = value;
    if (name == "group_id") options.group_id = value;
    if (name == "subject") options.subject = value;
    if (name == "unique_key") options.unique_key = value;
  }
  return options;
}

/// The first argument names the queue or topic, and the last is a body.
void make_send(peerq::Node& node, std::string_view call, const std::vector<std::string>& arguments,
               const peerq::SendOptions& options) {
  std::vector<peerq::Message> batch;
  for (std::size_t i = 1; i < arguments.size(); ++i) batch.push_back({arguments[i], options});
  if (call == "publish") {
    node.open_topic(arguments.at(0)).value().publish_all(batch).value();
    return;
  }
  const peerq::Queue queue = node.open_queue(arguments.at(0)).value();
  const std::string& body = arguments.back();
  if (call == "send") {
    queue.send(body, options).value();
  } else if (call == "batch") {
    queue.send_all(batch).value();
  } else if (call == "transact") {
    node.transact(peerq::Transaction().send(queue, body, options)).value();
  } else if (call == "request") {
    queue.request(body, {.message = options, .timeout = options.timeout}).value();
  } else if (call == "send_request") {
    queue.send_request(body, {.message = options, .timeout = options.timeout}).value();
  } else if (call == "schedule") {
    queue.put_schedule(arguments.at(1), {.specification = arguments.at(2), .body = body, .message = options})
        .value();
  } else {
    std::abort();
  }
}

void make_call(peerq::Node& node, std::string_view call, const std::vector<std::string>& arguments,
               const Options& given) {
  peerq::QueueDeclaration named;
  const peerq::QueueOptions whole = read_queue_options(given, named);
  const std::string& name = arguments.at(0);
  if (call == "declare") {
    node.declare_queue(name, named).value();
  } else if (call == "create") {
    node.create_queue(name, whole).value();
  } else if (call == "update") {
    node.update_queue(name, named).value();
  } else if (call == "replace") {
    node.update_queue(name, whole).value();
  } else if (call == "topic") {
    node.declare_topic(name, {.type = whole.type}).value();
  } else if (call == "subscribe") {
    node.open_topic(name).value().subscribe(arguments.at(1), subscribe_options(given, named)).value();
  } else if (call == "release") {
    const peerq::Milliseconds delay = detail::input::read_duration(given.find("delay")->second).value();
    node.open_queue(name).value().receive().value().at(0).release_in(delay).value();
  } else if (call == "nack") {
    peerq::NackOptions options;
    if (const auto delay = given.find("delay"); delay != given.end())
      options.delay = detail::input::read_duration(delay->second).value();
    node.open_queue(name).value().receive().value().at(0).nack(options).value();
  } else {
    make_send(node, call, arguments, send_options(given));
  }
}

}  // namespace

int main(int count, char** words) try {
  std::vector<std::string> arguments;
  Options given;
  for (const std::string& word : std::vector<std::string>(words + 3, words + count)) {
    if (const std::size_t equals = word.find('='); equals != std::string::npos) {
      given.emplace(word.substr(0, equals), word.substr(equals + 1));
    } else {
      arguments.push_back(word);
    }
  }
  auto node = peerq::Node::open({.data_dir = words[1]}).value();
  make_call(node, words[2], arguments, given);
  node.close().value();
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
