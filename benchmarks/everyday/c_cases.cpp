// The C interface against the C++ one. Each side opens a directory of its own, as the only process.

#include <memory>
#include <string>
#include <vector>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/everyday/rounds.hpp"
#include "peerq.h"
#include "peerq/client.hpp"

namespace peerq::bench::everyday {

namespace {

constexpr std::size_t c_batch_size = 100;
constexpr std::size_t c_body_bytes = 100;

void require_c(int code) {
  if (code != PEERQ_OK) throw CannotMeasure(std::string("a C call failed: ") + peerq_code_name(code));
}

void require_received(std::size_t count, std::size_t expected) {
  if (count != expected) throw CannotMeasure("a message that was sent was not received");
}

/// Each call returns the number of messages that it processed.
class CSide {
 public:
  explicit CSide(const std::string& directory) {
    peerq_service* service = nullptr;
    peerq_queue* queue = nullptr;
    peerq_options* options = nullptr;
    require_c(peerq_open(directory.c_str(), nullptr, &service, nullptr));
    const int declared = peerq_declare_queue(service, "bench", nullptr, &queue, nullptr);
    peerq_service_free(service);
    queue_.reset(queue);
    require_c(declared);
    require_c(peerq_options_new(&options, nullptr));
    whole_batch_.reset(options);
    require_c(peerq_options_set(options, "max_messages", std::to_string(c_batch_size).c_str(), nullptr));
  }

  std::size_t send() {
    char id[PEERQ_ID_SIZE];
    require_c(peerq_send(queue_.get(), body_.data(), body_.size(), nullptr, id, nullptr));
    return 1;
  }
  std::size_t cycle() {
    send();
    peerq_message* message = nullptr;
    require_c(peerq_receive(queue_.get(), nullptr, &message, nullptr));
    require_c(peerq_settle(message, PEERQ_ACK, nullptr, nullptr));
    peerq_message_free(message);
    return 1;
  }
  std::size_t batch_cycle() {
    require_c(peerq_send_batch(queue_.get(), bodies_.data(), sizes_.data(), nullptr, c_batch_size, nullptr,
                               nullptr, nullptr));
    peerq_results* results = nullptr;
    require_c(peerq_receive_batch(queue_.get(), whole_batch_.get(), &results, nullptr));
    require_received(peerq_results_count(results), c_batch_size);
    peerq_message* messages[c_batch_size];
    for (std::size_t i = 0; i < c_batch_size; ++i) messages[i] = peerq_results_take_message(results, i);
    peerq_results_free(results);
    require_c(peerq_settle_batch(messages, c_batch_size, PEERQ_ACK, nullptr, nullptr, nullptr));
    for (peerq_message* const message : messages) peerq_message_free(message);
    return c_batch_size;
  }
  void purge() { require_c(peerq_queue_purge(queue_.get(), nullptr, nullptr)); }

 private:
  std::unique_ptr<peerq_queue, void (*)(peerq_queue*)> queue_{nullptr, peerq_queue_free};
  std::unique_ptr<peerq_options, void (*)(peerq_options*)> whole_batch_{nullptr, peerq_options_free};
  const std::string body_ = std::string(c_body_bytes, 'x');
  const std::vector<const void*> bodies_ = std::vector<const void*>(c_batch_size, body_.data());
  const std::vector<std::size_t> sizes_ = std::vector<std::size_t>(c_batch_size, c_body_bytes);
};

/// The same calls in C++.
class CppSide {
 public:
  explicit CppSide(const std::string& directory)
      : client_(Client::open({.data_dir = directory}).value()),
        queue_(client_.declare_queue("bench").value()) {}
  ~CppSide() { (void)client_.close(); }

  std::size_t send() {
    queue_.send(body_).value();
    return 1;
  }
  std::size_t cycle() {
    send();
    const auto received = queue_.receive().value();
    require_received(received.size(), 1);
    received.front().erase().value();
    return 1;
  }
  std::size_t batch_cycle() {
    all_succeeded(queue_.send_each(std::vector<Message>(c_batch_size, {.body = body_}))).value();
    const auto received = queue_.receive({.max_messages = c_batch_size}).value();
    require_received(received.size(), c_batch_size);
    all_succeeded(queue_.erase(received)).value();
    return c_batch_size;
  }
  void purge() { queue_.purge().value(); }

 private:
  Client client_;
  Queue queue_;
  const std::string body_ = std::string(c_body_bytes, 'x');
};

template <class Interface>
Side repeating(Interface& side, std::size_t (Interface::*step)()) {
  return [&side, step](double seconds) {
    const Stopwatch watch(nullptr);
    std::uint64_t messages = 0;
    for (const auto end = after_seconds(seconds); Clock::now() < end;) messages += (side.*step)();
    Sample sample = watch.rate_of(messages);
    side.purge();
    return sample;
  };
}

}  // namespace

void run_c_cases(Session& session) {
  struct Row {
    const char* name;
    std::size_t (CSide::*in_c)();
    std::size_t (CppSide::*in_cpp)();
  };
  constexpr Row rows[] = {{"c/sends", &CSide::send, &CppSide::send},
                          {"c/cycles", &CSide::cycle, &CppSide::cycle},
                          {"c/batch-cycles", &CSide::batch_cycle, &CppSide::batch_cycle}};
  for (const Row& row : rows) {
    if (!session.begins(row.name)) continue;
    const ScratchFolder folder(session.settings().data, "c");
    CSide c(folder / "c");
    CppSide cpp(folder / "cpp");
    compare(session, {suite_name, row.name, "messages/s", "the same calls in C++", 0.95}, Kind::rate,
            repeating(c, row.in_c), repeating(cpp, row.in_cpp));
  }
}

}  // namespace peerq::bench::everyday
