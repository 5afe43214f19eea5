#include "harness/crash/repeated_calls.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <fstream>
#include <memory>
#include <utility>
#include <vector>

#include "harness/history/recorder.hpp"
#include "peerq/transports/all.hpp"
#include "support/net/forwarding.hpp"

namespace peerq::crash {

namespace {

void note_interruption(const std::string& file) {
  std::ofstream(file, std::ios::app) << fmt::format("{}\n", history::monotonic_us());
}

class TakeoverNotes final : public Observer {
 public:
  explicit TakeoverNotes(std::string file) : file_(std::move(file)) {}

  void event(NodeEvent event, std::string_view, std::uint64_t) noexcept override {
    if (event == NodeEvent::leading) note_interruption(file_);
  }

 private:
  const std::string file_;
};

/// Notes the opening as well as the end: a call that is repeated on a new connection can return before the
/// old one reports its end. A dial that fails is no interruption, because it has carried no call.
class ConnectionNotes final : public test::ForwardingHandler {
 public:
  ConnectionNotes(std::shared_ptr<port::ConnectionHandler> real, std::string file)
      : ForwardingHandler(std::move(real)), file_(std::move(file)) {}

  void on_open() override {
    was_open_ = true;
    note_interruption(file_);
    ForwardingHandler::on_open();
  }
  void on_end(const Error& why) override {
    if (was_open_) note_interruption(file_);
    ForwardingHandler::on_end(why);
  }

 private:
  const std::string file_;
  bool was_open_ = false;
};

class NotingTransport final : public test::ForwardingTransport {
 public:
  NotingTransport(std::shared_ptr<port::Transport> real, std::string file)
      : ForwardingTransport(std::move(real)), file_(std::move(file)) {}

  Result<port::PeerIdentity> own_identity(const std::string& address) override {
    return real().own_identity(address);
  }
  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    return real().dial(address, options, std::make_shared<ConnectionNotes>(std::move(handler), file_));
  }

 private:
  const std::string file_;
};

bool may_be_result_of_repeat(const history::Operation& call) {
  return call.kind == history::Kind::receive || call.already_gone || call.already_returned ||
         (call.kind == history::Kind::release && call.outcome == history::Outcome::fail);
}

}  // namespace

void note_interruptions(NodeOptions& options, const std::string& file) {
  options.observer = std::make_shared<TakeoverNotes>(file);
  for (auto& transport : all_transports())
    options.cluster->transports.push_back(std::make_shared<NotingTransport>(std::move(transport), file));
}

void add_first_attempts(history::History& history, std::span<const std::uint64_t> interruptions_us) {
  std::vector<history::Operation> attempts;
  for (const history::Operation& call : history.operations) {
    if (!call.end_us || !may_be_result_of_repeat(call)) continue;
    const auto is_during_call = [&call](std::uint64_t at) {
      return std::cmp_less_equal(call.start_us, at) && std::cmp_less_equal(at, *call.end_us);
    };
    if (std::ranges::none_of(interruptions_us, is_during_call)) continue;
    history::Operation& first = attempts.emplace_back(call);
    first.end_us.reset();
    first.outcome = history::Outcome::info;
    first.already_gone = false;
    if (call.kind == history::Kind::receive) first.message.clear();
  }
  history.operations.insert(history.operations.end(), attempts.begin(), attempts.end());
}

}  // namespace peerq::crash
