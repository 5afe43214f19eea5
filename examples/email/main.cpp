// An email outbox that delivers with libcurl to a local SMTP server (server.py). Each domain is a group with
// its own rate limit, so a slow domain delays no other. Deduplication ids make sends safe to repeat.
// Temporary failures are retried, and permanent ones are dead-lettered.
// Usage: example_email [DATA_DIRECTORY]

#include <curl/curl.h>
#include <fmt/format.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <memory>
#include <peerq/peerq.hpp>
#include <thread>

namespace {

using namespace std::chrono_literals;

/// Runs server.py as a child process, which exits when this process does.
struct MailServer {
  std::unique_ptr<std::FILE, int (*)(std::FILE*)> output{
      ::popen("exec '" EMAIL_PYTHON "' '" EMAIL_SERVER "'", "r"), ::pclose};
  int port = 0, process = 0;

  MailServer() {
    if (!output || std::fscanf(output.get(), "%d %d%*c", &port, &process) != 2)
      throw std::runtime_error("email: the SMTP server did not start: " EMAIL_SERVER);
  }
  /// Stops the server. Returns a line "RECIPIENT MESSAGE-ID" for each mail that it accepted, in order.
  std::vector<std::string> stop() const {
    ::kill(process, SIGTERM);
    std::vector<std::string> accepted;
    for (char line[200]; std::fgets(line, sizeof line, output.get()) != nullptr;) accepted.emplace_back(line);
    return accepted;
  }
};

/// libcurl calls this with each response line.
size_t store_refusal(char* bytes, size_t, size_t size, void* refusal) {
  const std::string_view line(bytes, size);
  if (line.starts_with('4') || line.starts_with('5'))
    *static_cast<std::string*>(refusal) = line.substr(0, line.find_first_of("\r\n"));
  return size;
}

size_t read_mail(char* buffer, size_t, size_t size, void* rest) {
  auto& mail = *static_cast<std::string_view*>(rest);
  const size_t count = mail.copy(buffer, size);
  mail.remove_prefix(count);
  return count;
}

/// Returns an empty string on success, or the error, such as "550 5.7.1 no mail from this sender".
std::string deliver(const std::string& url, const std::string& recipient, std::string_view mail) {
  const std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> curl(curl_easy_init(), curl_easy_cleanup);
  const std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> recipients(
      curl_slist_append(nullptr, recipient.c_str()), curl_slist_free_all);
  std::string refusal;
  const auto set = [&](CURLoption option, auto value) { curl_easy_setopt(curl.get(), option, value); };
  set(CURLOPT_URL, url.c_str());
  set(CURLOPT_PROXY, "");
  set(CURLOPT_NOSIGNAL, 1L);  // required with several threads
  set(CURLOPT_TIMEOUT, 20L);  // less than the lease
  set(CURLOPT_MAIL_FROM, "shop@shop.example");
  set(CURLOPT_MAIL_RCPT, recipients.get());
  set(CURLOPT_HEADERFUNCTION, &store_refusal);
  set(CURLOPT_HEADERDATA, &refusal);
  set(CURLOPT_READFUNCTION, &read_mail);
  set(CURLOPT_READDATA, &mail);
  set(CURLOPT_UPLOAD, 1L);
  const CURLcode code = curl_easy_perform(curl.get());
  if (code == CURLE_OK) return {};
  return refusal.empty() ? curl_easy_strerror(code) : refusal;
}

struct Mail {
  std::string recipient, domain, message_id;
};

/// Returns 22 mails to five domains, with new ids in each run.
std::vector<Mail> make_mails() {
  const auto run = std::chrono::system_clock::now().time_since_epoch() / 1us;
  std::vector<Mail> mails;
  for (const auto& [domain, count] :
       {std::pair{"big", 12}, {"small", 3}, {"other", 3}, {"busy", 2}, {"refused", 2}}) {
    for (int i = 1; i <= count; ++i)
      mails.push_back({fmt::format("customer{}@{}.example", i, domain), domain,
                       fmt::format("<{}.{}@shop.example>", run, mails.size() + 1)});
  }
  return mails;
}

peerq::Sent send(const peerq::Queue& outbox, const Mail& mail) {
  const std::string body =
      fmt::format("From: shop@shop.example\r\nTo: {}\r\nMessage-ID: {}\r\n\r\nYour order is on its way.\r\n",
                  mail.recipient, mail.message_id);
  return outbox
      .send(body, {.attributes = {{"recipient", mail.recipient}},
                   .group_id = mail.domain,
                   .deduplication_id = mail.message_id})
      .value();
}

int run(const std::string& directory) {
  const MailServer server;
  auto node = peerq::Node::open({.data_dir = directory}).value();
  auto outbox = node.declare_queue("outbox", {.max_receives = 5,
                                              .dead_letter_queue = "outbox.dead",
                                              .retry = {.base = 100ms, .cap = 1min},
                                              .group_rate = peerq::RateLimit::per_second(5, 2)})
                    .value();
  const auto mails = make_mails();
  for (const auto& mail : mails) send(outbox, mail);
  // Repeat a send, as an application would after an unknown outcome.
  const bool skipped = send(outbox, mails.front()).deduplicated;

  const std::string url = fmt::format("smtp://127.0.0.1:{}", server.port);
  peerq::Consumer worker(outbox, {.concurrency = 4}, [&](const peerq::Delivery& mail) -> peerq::Outcome {
    const std::string refusal = deliver(url, mail.attributes().at("recipient"), mail.body());
    if (refusal.empty()) return peerq::done;
    fmt::print("{}: {}\n", mail.attributes().at("recipient"), refusal);
    return refusal.starts_with('5') ? peerq::reject(refusal) : peerq::retry(refusal);
  });
  for (auto now = outbox.statistics().value(); now.ready + now.delayed + now.in_flight > 0;
       now = outbox.statistics().value()) {
    worker.status().value();  // throws if the consumer has failed
    std::this_thread::sleep_for(20ms);
  }
  worker.stop();

  // Every deliverable mail must have arrived once, and the big domain must not have delayed the others.
  const auto accepted = server.stop();
  bool correct = skipped && !accepted.empty() && accepted.back().find("@big.example ") != std::string::npos;
  for (const auto& mail : mails) {
    const auto times = std::ranges::count(accepted, mail.recipient + " " + mail.message_id + "\n");
    correct = correct && times == (mail.domain == "refused" ? 0 : 1);
  }
  const auto dead = node.open_queue("outbox.dead").value().receive_and_delete({.max_messages = 100}).value();
  for (const auto& mail : dead)
    fmt::print("dead letter to {}: {}\n", mail.attributes().at("recipient"), mail.failure().last_error);
  node.close().value();
  fmt::print("{} mails delivered, {} duplicate skipped, {} dead-lettered: {}\n", accepted.size(),
             skipped ? 1 : 0, dead.size(), dead.empty() ? "" : dead.front().failure().last_error);
  return correct && dead.size() >= 2 ? 0 : 1;
}

}  // namespace

int main(int argc, char** argv) try {
  curl_global_init(CURL_GLOBAL_DEFAULT);
  return run(argc > 1 ? argv[1] : "email.peerq");
} catch (const std::exception& error) {
  fmt::print(stderr, "{}\n", error.what());
  return 1;
}
