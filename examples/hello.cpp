#include <chrono>
#include <iostream>

#include <peerq/peerq.hpp>

int main() try {
  using namespace std::chrono_literals;
  // Any number of processes can open the directory at once. There is no server to run.
  auto queues = peerq::Client::open({.data_dir = "hello.peerq"}).value();
  auto queue = queues.declare_queue("greetings", {.visibility_timeout = 30s}).value();

  queue.send("hello").value();  // on disk when it returns

  // A received message is hidden from other receivers for 30 s, then redelivered unless it is deleted.
  for (const auto& delivery : queue.receive({.wait = 1s}).value()) {
    std::cout << "received: " << delivery.body() << '\n';
    delivery.erase().value();  // delete it
  }
  queues.close().value();
} catch (const peerq::BadResult& error) {  // thrown by .value(); test the Result to avoid exceptions
  std::cerr << error.what() << '\n';
  return 1;
}
