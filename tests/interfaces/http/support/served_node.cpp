#include "interfaces/http/support/served_node.hpp"

#include <utility>

namespace peerq::test {

namespace {

Node open_node_in(const TemporaryDirectory& directory, NodeOptions options) {
  options.data_dir = directory.inside("data");
  return Node::open(options).value();
}

}  // namespace

std::uint16_t http_port(std::string_view address) {
  return static_cast<std::uint16_t>(std::stoi(std::string(address.substr(address.rfind(':') + 1))));
}

ServedNode::ServedNode(const HttpOptions& options, NodeOptions node_options)
    : node(open_node_in(directory, std::move(node_options))),
      server(HttpServer::start(node, {"http://127.0.0.1:0"}, options).value()) {}

HttpReply ServedNode::get(std::string target, HttpHeaders headers) const {
  return request({.target = std::move(target), .headers = std::move(headers)});
}

HttpReply ServedNode::post(std::string target, std::string body, HttpHeaders headers) const {
  return request({"POST", std::move(target), std::move(headers), std::move(body)});
}

}  // namespace peerq::test
