// For test_gunicorn.py: prints the body of each message of the queue "jobs", until its standard input ends.
// Usage: consumer DIRECTORY

#include <iostream>
#include <limits>

#include "peerq/client.hpp"
#include "peerq/consumer.hpp"
#include "peerq/node.hpp"

int main(int count, char** arguments) {
  if (count != 2) return 2;
  peerq::Client queues = peerq::Client::open({.data_dir = arguments[1]}).value();
  peerq::Consumer consumer(queues.declare_queue("jobs").value(), {.prefetch = 32},
                           [](const peerq::Delivery& message) { std::cout << message.body() << std::endl; });
  std::cin.tie(nullptr);
  std::cin.ignore(std::numeric_limits<std::streamsize>::max());
  consumer.status().value();
  consumer.stop();
  queues.close().value();
}
