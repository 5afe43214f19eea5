// A program that asks a minimal peerq for what was left out, and prints each answer. Shared memory still
// works. Usage: refused_program DIRECTORY
#include <iostream>
#include <string>

#include <peerq/client.hpp>
#include <peerq/peerq.hpp>
#include <peerq/server.hpp>

int main(int, char** arguments) {
  const std::string directory = arguments[1];
  const std::string socket = "shm://" + directory + "/socket";
  const peerq::ClusterOptions cluster{.address = socket, .peers = {socket}};
  std::cout << "cluster: "
            << peerq::Node::open({.data_dir = directory + "/peer", .cluster = cluster}).error().text()
            << '\n';

  auto node = peerq::Node::open({.data_dir = directory + "/node"}).value();
  for (const std::string address : {"tcp://127.0.0.1:1", "tls://127.0.0.1:1"}) {
    std::cout << "server: " << peerq::Server::start(node, {address}).error().text() << '\n';
    std::cout << "client: " << peerq::Client::connect({address}).error().text() << '\n';
  }

  const auto server = peerq::Server::start(node, {socket}).value();
  auto client = peerq::Client::connect({socket}).value();
  auto queue = client.create_queue("greetings").value();
  queue.send("hello").value();
  std::cout << "received: " << queue.receive().value().at(0).body() << '\n';
}
