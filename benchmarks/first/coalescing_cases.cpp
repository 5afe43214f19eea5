// Pipelined single sends through a client, against the same number of messages in flight in batches.

#include <vector>

#include "benchmarks/everyday/rounds.hpp"
#include "benchmarks/first/cases.hpp"
#include "benchmarks/peers/call_window.hpp"
#include "benchmarks/peers/peerq_contender.hpp"
#include "benchmarks/peers/workloads.hpp"

namespace peerq::bench::first {

namespace {

constexpr std::size_t messages_per_batch = 64;

struct CoalescingCase {
  const char* name;
  bool uses_tcp;
  std::size_t body_bytes;
  double target;
};

/// A single send has a request and a callback of its own, whereas a batch has one of each for 64 messages.
/// That cost is accepted, so the targets only guard against a regression: each is at most the measured ratio,
/// rounded down to a multiple of 0.05.
constexpr CoalescingCase coalescing_cases[] = {{"coalescing/host", false, 1024, 0.7},
                                               {"coalescing/tcp", true, 1024, 0.75},
                                               {"coalescing/100B/host", false, 100, 0.65},
                                               {"coalescing/100B/tcp", true, 100, 0.5}};

class BatchingContender final : public peers::PeerqContender {
 public:
  using PeerqContender::PeerqContender;

  void produce(peers::Traffic& traffic) override {
    peers::CallWindow window(peers::send_window / messages_per_batch);
    const auto on_sent = [&](const Result<std::vector<Result<Sent>>>& sent) {
      if (!sent) traffic.fail(sent.error().text());  // The depth of the queue shows other failures.
      window.release();
    };
    std::vector<Message> batch(messages_per_batch);
    while (traffic.sending()) {
      for (Message& message : batch) message.body = traffic.next_body();
      window.acquire();
      queue().send_each_async(batch, {}, on_sent, RunOn::any_thread);
    }
  }
};

everyday::Side sending_side(peers::Contender& contender, std::size_t body_bytes) {
  return [&contender, body_bytes](double seconds) {
    peers::Traffic traffic(body_bytes, seconds);
    contender.produce(traffic);
    traffic.finish_sending();
    const double rate = traffic.send_rate();
    peers::verify_and_purge(contender, traffic.sent());
    return everyday::Sample{rate};
  };
}

void compare_with_batches(Session& session, const CoalescingCase& row, Client& client) {
  const Queue queue = client.declare_queue("bench").value();
  peers::PeerqContender singles(queue);
  BatchingContender batches(queue);
  everyday::compare(session, {suite_name, row.name, "messages/s", "batches of 64", row.target}, Kind::rate,
                    sending_side(singles, row.body_bytes), sending_side(batches, row.body_bytes));
}

/// A server does not inherit this process's environment, so its command must preload the library.
std::vector<std::string> delayed_server_command(const std::string& address,
                                                const std::vector<std::string>& members) {
  return with_sync_delay(peers::own_server_command(address, members));
}

void compare_over_tcp(Session& session, const CoalescingCase& row) {
  const bool is_simulated = session.settings().has_simulated_disk;
  peers::RemoteNodes server(session.settings(), 1,
                            is_simulated ? delayed_server_command : peers::own_server_command);
  if (is_simulated) {
    const Queue queue = server.client->declare_queue("bench").value();
    require_sync_delay("a send to the server", [&] { return queue.send("probe").has_value(); });
    queue.purge().value();
  }
  compare_with_batches(session, row, *server.client);
}

}  // namespace

void run_coalescing_cases(Session& session) {
  for (const CoalescingCase& row : coalescing_cases) {
    if (!session.begins(row.name)) continue;
    if (row.uses_tcp) {
      compare_over_tcp(session, row);
    } else {
      const ScratchFolder folder(session.settings().data, "client");
      Client client = Client::open({.data_dir = (folder / "data").string()}).value();
      compare_with_batches(session, row, client);
    }
  }
}

}  // namespace peerq::bench::first
