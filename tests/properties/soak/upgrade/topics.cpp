#include "topics.hpp"

#include <chrono>
#include <fstream>
#include <stdexcept>
#include <vector>

namespace peerq::upgrade {

void fill_topic(Client client) {
  wait_until(
      "a topic can be declared", [&] { return client.declare_topic("announcements").has_value(); }, 2min,
      costly_pause);
  const Topic topic = client.open_topic("announcements").value();
  topic.subscribe("archive").value();
  topic.subscribe("latest", {.queue = {.deduplication_mode = DeduplicationMode::keep_last}}).value();
  topic.publish("first edition", {.deduplication_id = "page", .subject = "news"}).value();
}

void check_topic_with_release(const Stage& stage, const Version& released, const std::string& address) {
  const auto start = [&](const std::string& name, std::vector<std::string> words) {
    words.insert(words.begin(), {released.tool, "--server", address});
    return Child(stage.directory(), "topic_" + name, words);
  };
  const std::string listing = start("list", {"queue", "list"}).finish();
  if (listing.contains("announcements") || !listing.contains("latest"))
    throw std::runtime_error(released.name + " must list the subscribers, and not the topic: " + listing);

  Child send = start("send", {"send", "announcements", "misdirected"});
  wait_until("the send ends", [&] { return send.ended().has_value(); });
  std::string refusal;
  std::getline(std::ifstream(send.log()), refusal, '\0');
  if (!refusal.contains("queue_not_found"))
    throw std::runtime_error(released.name + " takes the topic for a queue: " + refusal);

  if (!start("receive", {"receive", "archive"}).finish().contains("first edition"))
    throw std::runtime_error(released.name + " does not receive a published message");
}

void check_topic(Client client) {
  const Topic topic = client.open_topic("announcements").value();
  if (topic.publish("second edition", {.deduplication_id = "page"}).value().queues != 2)
    throw std::runtime_error("the topic has lost a subscriber");
  const Queue latest = client.open_queue("latest").value();
  const std::vector<Delivery> deliveries = latest.receive({.max_messages = 10}).value();
  if (deliveries.size() != 1 || deliveries.front().body() != "second edition")
    throw std::runtime_error("keep_last has not replaced its holder");
  latest.cancel_running(deliveries.front().id()).value();
  expect_error("extend", deliveries.front().extend(std::chrono::seconds(1)).error(), errc::message_not_found);
}

}  // namespace peerq::upgrade
