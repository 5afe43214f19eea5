// A program that uses the transport alone.
#include <peerq/transports/tcp.hpp>

#include <future>
#include <iostream>
#include <string>

namespace {

struct Printer final : peerq::port::ConnectionHandler {
  void on_open() override {}
  void on_frame(peerq::SharedBytes frame) override {
    came.set_value(std::string(peerq::as_text(frame.bytes())));
  }
  void on_end(const peerq::Error&) override {}
  std::promise<std::string> came;
};

}  // namespace

int main() {
  const auto transport = peerq::make_tcp_transport();
  auto printer = std::make_shared<Printer>();
  std::shared_ptr<peerq::port::Connection> accepted;
  const auto listener = transport
                            ->listen("tcp://127.0.0.1:0", {},
                                     [&](std::shared_ptr<peerq::port::Connection> connection) {
                                       accepted = std::move(connection);
                                       return printer;
                                     })
                            .value();
  const auto connection = transport->dial(listener->address(), {}, std::make_shared<Printer>());
  const auto frame = peerq::SharedBytes::copy(peerq::as_bytes("hello"));
  connection->send({&frame, 1}).value();
  std::cout << "received: " << printer->came.get_future().get() << "\n";
}
