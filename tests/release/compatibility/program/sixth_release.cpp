#include "sixth_release.hpp"

#include <fmt/format.h>

#include <chrono>
#include <peerq/client.hpp>
#include <peerq/node_access.hpp>
#include <peerq/server.hpp>
#include <peerq/transports/inproc.hpp>
#include <stdexcept>

#include "fifth_release.hpp"
#include "listing.hpp"
#include "support/eventually.hpp"
#include "wall_clock.hpp"

namespace compatibility {

namespace {

using namespace peerq;
using namespace std::chrono_literals;

#if __has_include("content.inc")
#include "content.inc"
#else
void add_sixth_content(Node& /*node*/, const std::string& /*half*/, bool /*raises_format*/) {
  throw std::runtime_error("only 0.5.0 can write the content of the sixth release");
}
#endif

/// Finishes the open request. The requester has only the right `send`, and reads both outcomes.
void print_requests(Node& node, const std::string& prefix) {
  const std::string user = prefix + "requester";
  const Queue queue = node.open_queue(prefix + "requests").value();
  const Attributes ids = node.open_queue("notes." + queue.name()).value().peek().value().at(0).attributes;
  queue.receive({.wait = 30s}).value().at(0).done("the new answer").value();
  as_user(node, user, [&](Client& client) {
    const Queue requests = client.open_queue(queue.name()).value();
    for (const auto& [name, id] : ids)
      fmt::print("the {} request: '{}'\n", name,
                 requests.outcome(parse_message_id(id).value()).value().result);
  });
  node.add_access_key(user, {.id = prefix + "short", .secret = "s"}).value();
  fmt::print("the short secret is '{}'\n", NodeAccess(node).find_access_key(prefix + "short").value().secret);
}

/// Creates and subscribes each queue again, which must succeed, uses it, and takes all that it delivers.
void print_sixth_behaviour(Node& node, const std::string& prefix) {
  const auto queue = [&](const char* name) { return node.open_queue(prefix + name).value(); };
  const Topic topic = node.open_topic(prefix + "topic").value();
  topic.subscribe(prefix + "plus", {.subjects = {"paid.+"}}).value();
  for (const char* subject : {"paid.eu", "paid.+", "refunded.eu"}) {
    const Published published = topic.publish("again", {.subject = subject}).value();
    fmt::print("published {} to {} queues\n", subject, published.queues);
  }
  fmt::print("deduplicated by content {}\n", queue("by_content").send("order 2").value().deduplicated);
  queue("x.fifo").send("third").value();
  // The queue was created without `poison`, and goes on after another parked step too.
  queue("steps").receive({.wait = 30s}).value().at(0).reject("unreadable too").value();

  for (const QueueDescription& one : node.list_queues({.prefix = prefix}).value()) {
    fmt::print("deliveries of {}\n", one.name);
    const Queue again = node.create_queue(one.name, one.options).value();
    for (const Delivery& job : again.receive({.max_messages = 100, .visibility_timeout = 12h}).value())
      fmt::print("  '{}' subject '{}' receives {}\n", job.body(), job.subject(), job.receive_count());
  }
}

void print_sixth_content(Node& node, const std::string& half) {
  fifth_release().print_content(node, half);
  const std::string prefix = "sixth." + half;
  print_listing(node, prefix, written_at + 20min);
  print_requests(node, prefix);
  print_sixth_behaviour(node, prefix);
}

void print_sixth_import(Node& node, const std::string& half) {
  fifth_release().print_imported(node, half);
  print_sixth_behaviour(node, "sixth." + half);
}

}  // namespace

void as_user(Node& node, const std::string& user, const std::function<void(Client&)>& act) {
  const auto transport = make_inproc_transport();
  const Server server = Server::start(node, {"inproc://server"}, {.transports = {transport}}).value();
  const ClientOptions options{
      .credentials = {.user = user, .password = user}, .connect_timeout = 60s, .transports = {transport}};
  Client client = Client::connect({"inproc://server"}, options).value();
  act(client);
  client.close().value();
}

Release sixth_release(bool raises_format) {
  Release release = fifth_release();
  release.name = raises_format ? "sixth_format_6" : "sixth";
  release.add_content = [raises_format](Node& node, const std::string& half) {
    add_sixth_content(node, half, raises_format);
  };
  release.print_content = print_sixth_content;
  release.print_imported = print_sixth_import;
  return release;
}

}  // namespace compatibility
