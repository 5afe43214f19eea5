// A program that serves its node over HTTP, and reads a message that was sent with the SQS API.
#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#include <peerq/http.hpp>

#include <iostream>
#include <string>

int main(int, char** arguments) {
  auto node = peerq::Node::open({.data_dir = arguments[1]}).value();
  auto queue = node.create_queue("jobs").value();
  auto server = peerq::HttpServer::start(node, {"http://127.0.0.1:0"}, {.insecure = true}).value();

  const std::string& url = server.addresses().front();
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(static_cast<std::uint16_t>(std::stoi(url.substr(url.rfind(':') + 1))));
  const int client = ::socket(AF_INET, SOCK_STREAM, 0);
  if (::connect(client, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) return 1;
  const std::string request =
      "GET /000000000000/jobs?Action=SendMessage&MessageBody=hello HTTP/1.1\r\nHost: localhost\r\n\r\n";
  std::string status(12, ' ');
  if (::write(client, request.data(), request.size()) < 0) return 1;
  if (::recv(client, status.data(), status.size(), MSG_WAITALL) < 0 || status != "HTTP/1.1 200") return 1;
  ::close(client);

  std::cout << "received: " << queue.receive().value().at(0).body() << "\n";
}
