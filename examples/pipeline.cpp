// A pipeline of three stages between threads. Its queues are small, so a fast stage waits for a slow one.
// Usage: example_pipeline

#include <atomic>
#include <iostream>
#include <peerq/peerq.hpp>
#include <sstream>
#include <string>
#include <utility>

int main() try {
  auto node = peerq::Node::open_in_memory().value();
  const peerq::QueueDeclaration small{.max_messages = 16, .overflow = peerq::Overflow::block};
  auto lines = node.declare_queue("lines", small).value();
  auto words = node.declare_queue("words", small).value();
  auto lengths = node.declare_queue("lengths", small).value();

  // A long line has more words than their queue can hold. So each step passes on a few, and puts the rest of
  // the line back, which takes the room of the line that it deletes.
  peerq::Consumer split(lines, [&](const peerq::Delivery& line) {
    peerq::Transaction sends;
    std::istringstream text{std::string(line.body())};
    std::string word;
    for (int i = 0; i < 8 && text >> word; ++i) sends.send(words, word);
    if (text.good()) sends.send(lines, text.view().substr(static_cast<std::size_t>(text.tellg())));
    return peerq::done_and(std::move(sends));  // deletes the line and sends these, in one transaction
  });
  peerq::Consumer measure(words, {.concurrency = 4}, [&](const peerq::Delivery& word) {
    return peerq::done_and(peerq::Transaction().send(lengths, std::to_string(word.body().size())));
  });
  std::atomic<int> letters = 0;
  peerq::Consumer add(
      lengths, [&](const peerq::Delivery& length) { letters += std::stoi(std::string(length.body())); });

  for (int i = 0; i < 200; ++i) lines.send("the quick brown fox").value();  // waits while the queue is full
  std::string long_line;
  for (int i = 0; i < 1'000; ++i) long_line += "word ";
  lines.send(long_line).value();
  for (auto* stage : {&split, &measure, &add}) stage->drain().value();
  std::cout << letters << " letters\n";
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
