// A device that stores its readings and forwards them to an MQTT broker, with libmosquitto. The example runs
// a mosquitto on loopback, stops it for a while, and checks that a subscriber gets every reading all the
// same. Usage: example_mqtt [DIRECTORY], with the program mosquitto on the path
//
// A message is only as safe as the broker keeps it. mosquitto acknowledges from memory, and drops messages
// for a subscriber whose own queue is full.

#include <fmt/format.h>
#include <mosquitto.h>
#include <mqtt_protocol.h>
#include <netinet/in.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <peerq/bridge.hpp>
#include <peerq/peerq.hpp>
#include <set>
#include <span>
#include <stdexcept>
#include <thread>

namespace {

using namespace std::chrono_literals;
using peerq::BridgeVerdict;
using Connection = std::unique_ptr<mosquitto, void (*)(mosquitto*)>;

constexpr const char* topic = "sensors/boiler";
constexpr int at_least_once = 1;
constexpr int keep_alive_seconds = 60;

void check(int code) {
  if (code != MOSQ_ERR_SUCCESS) throw std::runtime_error(fmt::format("MQTT: {}", mosquitto_strerror(code)));
}

// The device's side.

/// The reason code of each acknowledgement, by packet id.
using Acknowledgements = std::map<int, int>;

void on_acknowledgement(mosquitto*, void* acknowledgements, int packet, int reason,
                        const mosquitto_property*) {
  static_cast<Acknowledgements*>(acknowledgements)->emplace(packet, reason);
}

BridgeVerdict verdict_for(const Acknowledgements& acknowledgements, int packet) {
  if (!acknowledgements.contains(packet)) return BridgeVerdict::retry("the broker has not answered");
  const int reason = acknowledgements.at(packet);
  if (reason == MQTT_RC_SUCCESS) return BridgeVerdict::stored();
  // The broker also acknowledges what it drops, for example because nobody has subscribed.
  return BridgeVerdict::retry(mosquitto_reason_string(reason));
}

/// The bridge's destination. If it throws, the bridge offers the whole batch again.
std::vector<BridgeVerdict> publish(int port, std::span<const peerq::BridgeMessage> batch,
                                   const std::stop_token& stop) {
  Acknowledgements acknowledgements;
  const Connection connection(mosquitto_new(nullptr, true, &acknowledgements), mosquitto_destroy);
  check(mosquitto_int_option(connection.get(), MOSQ_OPT_PROTOCOL_VERSION, MQTT_PROTOCOL_V5));
  mosquitto_publish_v5_callback_set(connection.get(), on_acknowledgement);
  check(mosquitto_connect(connection.get(), "127.0.0.1", port, keep_alive_seconds));

  std::vector<int> packets;
  for (const peerq::BridgeMessage& message : batch) {
    // The id is the same in every attempt, so subscribers can drop repeats.
    const std::string payload = message.id + " " + message.body;
    check(mosquitto_publish(connection.get(), &packets.emplace_back(), topic,
                            static_cast<int>(payload.size()), payload.data(), at_least_once, false));
  }
  while (acknowledgements.size() < batch.size() && !stop.stop_requested()) {
    if (mosquitto_loop(connection.get(), 100, 1) != MOSQ_ERR_SUCCESS) break;
  }
  mosquitto_disconnect(connection.get());

  std::vector<BridgeVerdict> verdicts;
  for (const int packet : packets) verdicts.push_back(verdict_for(acknowledgements, packet));
  return verdicts;
}

// The broker and its subscriber, which would run on other machines.

void wait_until(std::string_view what, const std::function<bool()>& condition) {
  const auto deadline = std::chrono::steady_clock::now() + 30s;
  while (!condition()) {
    if (std::chrono::steady_clock::now() > deadline)
      throw std::runtime_error(fmt::format("mqtt: timed out waiting until {}", what));
    std::this_thread::sleep_for(5ms);
  }
}

int free_port() {
  sockaddr_in address{
      .sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
  socklen_t size = sizeof address;
  auto* const generic = reinterpret_cast<sockaddr*>(&address);
  const int probe = ::socket(AF_INET, SOCK_STREAM, 0);
  if (::bind(probe, generic, size) != 0 || ::getsockname(probe, generic, &size) != 0)
    throw std::runtime_error("mqtt: cannot find a free port");
  ::close(probe);
  return ntohs(address.sin_port);
}

/// Runs mosquitto as a child process, which exits when this process does.
class Broker {
 public:
  Broker(const std::string& directory, int port) {
    // Started by root, it would otherwise switch to a user who cannot write the directory.
    std::ofstream(directory + "/mosquitto.conf")
        << "listener " << port
        << " 127.0.0.1\nallow_anonymous true\npersistence true\nlog_type error\nuser root\n";
    process_ = ::fork();
    if (process_ < 0) throw std::runtime_error("mqtt: cannot start mosquitto");
    if (process_ > 0) return;
    ::prctl(PR_SET_PDEATHSIG, SIGTERM);
    // Unlike a failed exec, the shell says so if the program is missing.
    if (::chdir(directory.c_str()) == 0)
      ::execl("/bin/sh", "sh", "-c", "exec mosquitto -c mosquitto.conf", nullptr);
    ::_exit(1);
  }
  Broker(const Broker&) = delete;
  Broker& operator=(const Broker&) = delete;
  ~Broker() {
    ::kill(process_, SIGTERM);
    ::waitpid(process_, nullptr, 0);
  }

 private:
  pid_t process_ = 0;
};

/// Each payload begins with its id, so a repeat changes nothing.
using Readings = std::set<std::string>;

/// Subscribes until there are `count` readings. The broker keeps the session between two calls.
void subscribe(int port, Readings& readings, std::size_t count) {
  const Connection connection(mosquitto_new("dashboard", false, &readings), mosquitto_destroy);
  wait_until("the broker listens", [&] {
    return mosquitto_connect(connection.get(), "127.0.0.1", port, keep_alive_seconds) == MOSQ_ERR_SUCCESS;
  });
  mosquitto_message_callback_set(
      connection.get(), [](mosquitto*, void* to, const mosquitto_message* message) {
        const auto size = static_cast<std::size_t>(message->payloadlen);
        static_cast<Readings*>(to)->emplace(static_cast<const char*>(message->payload), size);
      });
  check(mosquitto_subscribe(connection.get(), nullptr, topic, at_least_once));
  wait_until("the readings arrive", [&] {
    check(mosquitto_loop(connection.get(), 100, 1));
    return readings.size() >= count;
  });
}

void await_state(const peerq::Bridge& bridge, peerq::BridgeState state) {
  wait_until(fmt::format("the bridge is {}", name_of(state)), [&] { return bridge.status().state == state; });
  const peerq::BridgeStatus now = bridge.status();
  fmt::print("{}: {} forwarded, {} waiting\n", name_of(state), now.forwarded, now.backlog.value_or(0));
}

void run(const std::string& directory) {
  std::filesystem::create_directories(directory);
  auto node = peerq::Node::open({.data_dir = directory + "/device", .max_disk_bytes = 64 << 20}).value();
  // A broker may answer an oversized message by disconnecting, every time, so the queue accepts none.
  auto outbox = node.declare_queue("outbox", {.max_message_size = 4'096,
                                              .max_messages = 10'000,
                                              .overflow = peerq::Overflow::drop_oldest})
                    .value();
  // The readings of an earlier run would spoil the count.
  outbox.purge().value();
  std::filesystem::remove(directory + "/mosquitto.db");

  const int port = free_port();
  peerq::Bridge bridge(outbox,
                       {.send = std::bind_front(publish, port), .name = "mqtt", .max_backoff = 200ms});

  Readings readings;
  for (std::size_t outage = 1; outage <= 2; ++outage) {
    for (int i = 0; i < 50; ++i) outbox.send(fmt::format("{} degrees", 20 + i)).value();
    await_state(bridge, peerq::BridgeState::offline);
    const Broker broker(directory, port);
    subscribe(port, readings, 50 * outage);
    await_state(bridge, peerq::BridgeState::idle);
  }
  bridge.stop().value();
  node.close().value();
  fmt::print("{} readings reached the subscriber, through 2 outages\n", readings.size());
}

}  // namespace

int main(int argc, char** argv) try {
  mosquitto_lib_init();
  run(argc > 1 ? argv[1] : "mqtt.peerq");
} catch (const std::exception& error) {
  fmt::print(stderr, "{}\n", error.what());
  return 1;
}
