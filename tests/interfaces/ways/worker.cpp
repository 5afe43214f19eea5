// The C++ worker of cases.py, which describes its arguments.

#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <future>
#include <iostream>
#include <memory>
#include <sstream>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "peerq/client.hpp"
#include "peerq/consumer.hpp"
#include "peerq/node.hpp"

namespace {

void print_line(std::string_view line) { std::cout << std::string(line) + '\n' << std::flush; }

void consume_jobs(const peerq::Queue& jobs) {
  const peerq::Consumer consumer(jobs, [&jobs](const peerq::Delivery& job, const std::stop_token& stop) {
    print_line("job " + std::string(job.body()));
    if (job.body() == "bad") throw std::runtime_error("broken");
    if (job.body() == "fatal") (void)std::raise(SIGKILL);
    if (job.body() == "invalid") return peerq::reject("broken");
    if (job.body() == "later") return peerq::release_in(std::chrono::hours(1));
    if (job.body() == "early") return peerq::retry_in(std::chrono::hours(1), "broken");
    if (job.body() != "endless" && job.body() != "long") return peerq::done;
    if (job.body() == "endless") jobs.cancel_running(job.id()).value();
    while (!stop.stop_requested()) std::this_thread::sleep_for(std::chrono::milliseconds(20));
    return job.body() == "long" ? peerq::release : peerq::done;
  });
  std::cin.get();
}

void stop_during_job(const peerq::Queue& jobs) {
  std::promise<void> ending;
  peerq::Consumer consumer(jobs, [&ending](const peerq::Delivery& job) {
    print_line("job " + std::string(job.body()));
    std::cin.get();
    ending.set_value();
  });
  ending.get_future().wait();
  consumer.stop();
}

void run_stage(peerq::QueueService& service, const peerq::Queue& jobs) {
  const peerq::Queue next = service.open_queue("next").value();
  peerq::Consumer consumer(jobs, [&](const peerq::Delivery& job) {
    const std::string body(job.body());
    print_line("job " + body);
    auto step = peerq::Transaction().erase(job).send(next, body);
    if (body == "twice") step.send(next, body);
    if (!service.transact(step, {.wait_for_room = body == "patient"})) throw std::runtime_error("broken");
  });
  std::cin.get();
  consumer.stop();
}

void send_and_close(peerq::QueueService& service, const peerq::Queue& jobs) {
  std::atomic<int> sent = 0;
  for (int i = 0; i < 2'000; ++i)
    jobs.send_async("good", {}, [&sent](const peerq::Result<peerq::Sent>& one) { sent += one ? 1 : 0; });
  service.close().value();
  print_line("sent " + std::to_string(sent.load()));
}

void publish_pages(peerq::QueueService& service) {
  const peerq::Topic pages = service.declare_topic("pages").value();
  pages.subscribe("jobs").value();
  const auto subscribe = [&pages](std::string_view queue, peerq::DeduplicationMode mode) {
    pages.subscribe(queue, {.subjects = {"edit."}, .queue = {.deduplication_mode = mode}}).value();
  };
  subscribe("keep_first", peerq::DeduplicationMode::keep_first);
  subscribe("keep_last", peerq::DeduplicationMode::keep_last);
  for (const char* const event : {"edit.1", "edit.2", "view.3"})
    pages.publish(event, {.deduplication_id = "page", .subject = event}).value();
}

void run_command(peerq::QueueService&& service, std::string_view command) {
  const char* const name = std::getenv("PEERQ_TEST_QUEUE");
  const peerq::Queue jobs = service.open_queue(name != nullptr ? name : "jobs").value();
  print_line("ready");
  if (command == "send") return send_and_close(service, jobs);
  if (command == "publish") publish_pages(service);
  if (command == "host") std::cin.get();
  if (command == "idle") jobs.send("good").value();
  if (command == "consume" || command == "idle") consume_jobs(jobs);
  if (command == "stage") run_stage(service, jobs);
  if (command == "stop") stop_during_job(jobs);
  service.close().value();
}

}  // namespace

int main(int count, char** arguments) try {
  if (count != 5) return 2;
  const std::string_view command = arguments[1];
  const std::string_view role = arguments[2];
  const std::string target = arguments[3];
  const auto log = std::getenv("PEERQ_TEST_QUIET") != nullptr ? std::make_shared<peerq::Observer>() : nullptr;
  peerq::NodeOptions options{
      .data_dir = target, .max_disk_bytes = std::stoull(arguments[4]), .observer = log};
  if (role == "client") {
    const peerq::ClientOptions connecting{.credentials = {.insecure = true}, .observer = log};
    std::vector<std::string> addresses;
    std::istringstream list(target);
    for (std::string address; std::getline(list, address, ',');) addresses.push_back(address);
    run_command(peerq::Client::connect(addresses, connecting).value(), command);
  } else if (role == "node") {
    // Sharing lets the test look at the queue, but it delays a close, which could hide dropped sends.
    options.shared = command != "send";
    run_command(peerq::Node::open(options).value(), command);
  } else {
    run_command(peerq::Client::open(options).value(), command);
  }
} catch (const peerq::BadResult& failure) {
  print_line(failure.what());
  return 1;
}
