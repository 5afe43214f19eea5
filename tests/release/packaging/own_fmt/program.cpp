// Logs an error that peerq has worded with its private fmt, and a message, through its own fmt and spdlog.
#include <spdlog/spdlog.h>

#include <peerq/fmt.hpp>
#include <peerq/peerq.hpp>

int main(int count, char** arguments) {
  if (count != 2) return 2;
  spdlog::set_pattern("%v");
  spdlog::info("fmt {}", FMT_VERSION / 10'000);
  auto node = peerq::Node::open({.data_dir = arguments[1]}).value();
  spdlog::info("refused: {}", node.open_queue("absent").error());
  auto queue = node.declare_queue("jobs").value();
  queue.send("hello").value();
  spdlog::info("received: {}", queue.receive().value().at(0).body());
}
