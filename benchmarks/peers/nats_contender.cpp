// NATS JetStream as a contender: a work-queue stream with three replicas in files. In its default mode, which
// is measured here, it acknowledges a message without syncing it.

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nats/nats.h>

#include <array>
#include <optional>
#include <span>

#include "benchmarks/peers/contender.hpp"
#include "benchmarks/peers/server_process.hpp"
#include "benchmarks/support/child.hpp"

namespace peerq::bench::peers {

namespace {

/// The name of the stream and of its subject.
constexpr const char* nats_stream = "bench";
constexpr std::size_t nats_servers = 3;
constexpr std::int64_t nats_wait_ms = std::chrono::milliseconds(stall_limit).count();

/// Owns an object of the client library.
template <class T>
using NatsPointer = std::unique_ptr<T, void (*)(T*)>;

void check_nats(natsStatus status) {
  if (status == NATS_OK) return;
  const char* detail = nats_GetLastError(nullptr);
  throw CannotMeasure(fmt::format("NATS: {}", detail != nullptr ? detail : natsStatus_GetText(status)));
}

/// Calls a function that returns a new object through its first parameter.
template <class T, class Create, class... Arguments>
NatsPointer<T> nats_create(void (*destroy)(T*), Create create, Arguments... arguments) {
  T* object = nullptr;
  check_nats(create(&object, arguments...));
  return {object, destroy};
}

/// A connection and its JetStream context. **Errors** the members throw CannotMeasure.
class NatsConnection {
 public:
  /// `wait_ms` is the timeout of requests.
  NatsConnection(int port, std::int64_t wait_ms) {
    const auto options = nats_create(&natsOptions_Destroy, &natsOptions_Create);
    check_nats(natsOptions_SetURL(options.get(), fmt::format("nats://127.0.0.1:{}", port).c_str()));
    check_nats(natsOptions_SetAllowReconnect(options.get(), false));
    connection_ = nats_create(&natsConnection_Destroy, &natsConnection_Connect, options.get());
    jsOptions stream_options;
    check_nats(jsOptions_Init(&stream_options));
    stream_options.Wait = wait_ms;
    stream_options.PublishAsync.MaxPending = send_window;
    stream_options.PublishAsync.StallWait = wait_ms;
    context_ = nats_create(&jsCtx_Destroy, &natsConnection_JetStream, get(), &stream_options);
  }

  natsConnection* get() const noexcept { return connection_.get(); }
  jsCtx* context() const noexcept { return context_.get(); }

  NatsPointer<jsStreamInfo> stream_info() const {
    return nats_create(&jsStreamInfo_Destroy, &js_GetStreamInfo, context(), nats_stream, nullptr, nullptr);
  }

 private:
  NatsPointer<natsConnection> connection_{nullptr, nullptr};
  NatsPointer<jsCtx> context_{nullptr, nullptr};
};

/// Both connections go to the stream's leader. A publish that fails shows in the stream's message count.
class NatsContender final : public Contender {
 public:
  explicit NatsContender(const Settings& settings)
      : program_(server_program(settings, "nats-server", "PEERQ_BENCH_NATS")), servers_(settings, "nats") {
    start_servers();
    servers_.retry([this] {
      const int port = ports_.at(create_stream());
      producer_.emplace(port, nats_wait_ms);
      consumer_.emplace(port, nats_wait_ms);
    });
  }

  std::string version() override {
    const std::string text = run_program({program_, "--version"}).output;  // "nats-server: v2.9.10\n"
    const std::size_t begin = text.find(" v") + 2;
    return text.substr(begin, text.find('\n') - begin);
  }

  void send(std::string_view body) override {
    check_nats(js_Publish(nullptr, producer_->context(), nats_stream, body.data(),
                          static_cast<int>(body.size()), nullptr, nullptr));
  }

  void produce(Traffic& traffic) override {
    while (traffic.sending()) {
      const std::string_view body = traffic.next_body();
      check_nats(js_PublishAsync(producer_->context(), nats_stream, body.data(),
                                 static_cast<int>(body.size()), nullptr));
    }
    jsPubOptions options;
    check_nats(jsPubOptions_Init(&options));
    options.MaxWait = nats_wait_ms;
    check_nats(js_PublishAsyncComplete(producer_->context(), &options));
  }

  void consume(Traffic& traffic) override {
    // Created on first use, so that the cases that only send do not pay for a consumer.
    if (!subscription_) {
      subscription_ = nats_create(&natsSubscription_Destroy, &js_PullSubscribe, consumer_->context(),
                                  nats_stream, "worker", nullptr, nullptr, nullptr);
    }
    while (traffic.receiving()) {
      natsMsgList batch{};
      const NatsPointer<natsMsgList> cleanup(&batch, &natsMsgList_Destroy);
      const natsStatus status =
          natsSubscription_Fetch(&batch, subscription_.get(), fetch_size(), receive_wait.count(), nullptr);
      if (status != NATS_TIMEOUT) check_nats(status);
      const std::span messages(batch.Msgs, static_cast<std::size_t>(batch.Count));
      for (natsMsg* message : messages) {
        traffic.count_received(
            {natsMsg_GetData(message), static_cast<std::size_t>(natsMsg_GetDataLength(message))});
        check_nats(natsMsg_Ack(message, nullptr));
      }
      traffic.count_deleted(messages.size());
    }
    check_nats(natsConnection_Flush(consumer_->get()));
  }

  std::uint64_t depth() override { return producer_->stream_info()->State.Msgs; }

  void purge() override { check_nats(js_PurgeStream(producer_->context(), nats_stream, nullptr, nullptr)); }

 private:
  /// Messages that arrive after their fetch has timed out stay in the subscription. Before 3.9, nats.c can
  /// write past its array if a fetch starts with such messages, unless it asks for only one. A burst that
  /// arrives between this check and the fetch can still cause that.
  int fetch_size() const {
    std::uint64_t queued = 0;
    check_nats(natsSubscription_QueuedMsgs(subscription_.get(), &queued));
    return queued == 0 ? static_cast<int>(receive_batch) : 1;
  }

  void start_servers() {
    std::array<std::string, nats_servers> routes;
    for (std::string& route : routes) route = fmt::format("nats://127.0.0.1:{}", unused_port());
    for (std::size_t i = 0; i < nats_servers; ++i) {
      ports_.at(i) = unused_port();
      const std::string name = std::to_string(i);
      servers_.start(
          name, {program_, "--name", name, "--addr", "127.0.0.1", "--port", std::to_string(ports_.at(i)),
                 "--jetstream", "--store_dir", servers_.home(name), "--cluster_name", "bench", "--cluster",
                 routes.at(i), "--routes", fmt::format("{}", fmt::join(routes, ","))});
    }
  }

  /// Creates the stream unless it exists, and returns the number of its leader.
  std::size_t create_stream() const {
    // A cluster that has no leader yet ignores requests, hence the short timeout.
    const NatsConnection connection(ports_.front(), 1'000);
    jsStreamConfig config;
    check_nats(jsStreamConfig_Init(&config));
    config.Name = nats_stream;
    config.Retention = js_WorkQueuePolicy;
    config.Storage = js_FileStorage;
    config.Replicas = nats_servers;
    check_nats(js_AddStream(nullptr, connection.context(), &config, nullptr, nullptr));
    const auto info = connection.stream_info();
    const jsClusterInfo* cluster = info->Cluster;
    if (cluster == nullptr || cluster->Leader == nullptr || cluster->ReplicasLen + 1 != config.Replicas) {
      throw CannotMeasure("the stream lacks a leader or a replica");
    }
    return std::stoul(cluster->Leader);
  }

  std::string program_;
  Servers servers_;
  /// The client port of each server. A server's name is its index.
  std::array<int, nats_servers> ports_{};
  std::optional<NatsConnection> producer_;
  std::optional<NatsConnection> consumer_;
  NatsPointer<natsSubscription> subscription_{nullptr, nullptr};
};

}  // namespace

std::unique_ptr<Contender> start_nats_cluster(const Settings& settings) {
  return std::make_unique<NatsContender>(settings);
}

}  // namespace peerq::bench::peers
