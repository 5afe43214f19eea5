// A program that is built with -fsanitize=thread, although peerq is not. Its data passes between threads only
// through peerq. Usage: sanitized_program DIRECTORY [handler|callback], where the last word adds a data race.

#include <array>
#include <atomic>
#include <iostream>
#include <latch>
#include <peerq/client.hpp>
#include <peerq/peerq.hpp>
#include <peerq/server.hpp>
#include <string>
#include <thread>

namespace {

constexpr std::size_t jobs_count = 100;

void pass_jobs(peerq::QueueService& service) {
  const peerq::Queue jobs = service.declare_queue("jobs").value();
  const peerq::Queue results = service.declare_queue("results").value();
  std::array<std::string, jobs_count> notes;
  std::latch acknowledged(jobs_count / 2);
  peerq::Consumer worker(jobs, {.concurrency = 4}, [&](const peerq::Delivery& job) {
    if (job.body() == "7" && job.receive_count() == 1) return peerq::retry("the first attempt fails");
    notes.at(std::stoul(std::string(job.body()))) += ", handled";
    results.send(job.body(), {.attributes = {{"worker", std::string(100, 'w')}}}).value();
    return peerq::done;
  });
  std::thread producer([&] {
    for (std::size_t i = 0; i < jobs_count; i += 2) {
      notes.at(i) = "sent";
      jobs.send(std::to_string(i)).value();
    }
  });
  for (std::size_t i = 1; i < jobs_count; i += 2) {
    notes.at(i) = "sent";
    const auto answer = [&, label = std::string(100, 'l')](const peerq::Result<peerq::Sent>& sent) {
      if (sent && label.back() == 'l') acknowledged.count_down();
    };
    const peerq::RunOn where = i % 4 == 1 ? peerq::RunOn::callback_lane : peerq::RunOn::any_thread;
    jobs.send_async(std::to_string(i), {}, answer, where);
  }
  for (std::size_t i = 0; i < jobs_count; ++i) {
    const peerq::Delivery result = results.receive({.wait = std::chrono::seconds(20)}).value().at(0);
    notes.at(std::stoul(std::string(result.body()))) += result.attributes().at("worker");
    result.erase().value();
  }
  acknowledged.wait();
  producer.join();
  worker.stop();
  service.close().value();
}

void race_with(const std::string& place, peerq::QueueService& service) {
  [[maybe_unused]] static long unprotected = 0;
  std::atomic<int> turn = 0;  // relaxed accesses do not synchronize
  const auto await_turn = [&](int own) {
    while (turn.load(std::memory_order_relaxed) != own) std::this_thread::yield();
  };
  const auto write = [&](const auto&) {
    await_turn(1);
    ++unprotected;
    turn.store(2, std::memory_order_relaxed);
  };
  const peerq::Queue queue = service.declare_queue("race").value();
  const peerq::Consumer worker(queue, write);
  if (place == "handler") {
    queue.send("job").value();
  } else {
    queue.statistics_async(write);
  }
  ++unprotected;
  turn.store(1, std::memory_order_relaxed);
  await_turn(2);
  service.close().value();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 2) return 2;
  const peerq::NodeOptions options{.data_dir = argv[1]};
  auto node = peerq::Node::open(options).value();
  if (argc > 2) {
    race_with(argv[2], node);
    return 0;
  }
  auto server = peerq::Server::start(node, {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  auto remote = peerq::Client::connect(server.addresses()).value();
  pass_jobs(remote);
  server.close();
  pass_jobs(node);
  auto shared = peerq::Client::open(options).value();
  pass_jobs(shared);
  std::cout << "received: hello\n";
}
