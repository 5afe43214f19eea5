#include "harness/sim/deployment/instances.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <thread>
#include <utility>

#include "api/node_state.hpp"
#include "api/open/peer.hpp"
#include "peerq/users.hpp"
#include "testkit/sim_replicas.hpp"

namespace peerq::test {

/// A simulated executor with a coroutine, whose waits return control to the test.
class OpeningExecutor final : public port::Executor {
 public:
  explicit OpeningExecutor(testkit::SimScheduler& scheduler) : scheduler_(scheduler), lanes_(scheduler) {}

  void post(port::Lane lane, Task task) override { lanes_.post(lane, std::move(task)); }
  void set_timer(const void* owner, SteadyTime at, Task task) override {
    lanes_.set_timer(owner, at, std::move(task));
  }
  void wake(std::atomic<std::uint32_t>&) override {}
  bool callers_may_run() const noexcept override { return false; }
  const Executor& owner() const noexcept override { return lanes_; }
  void stop() override { lanes_.stop(); }
  void wait(std::atomic<std::uint32_t>& word, std::uint32_t old, SteadyTime deadline) override {
    if (std::this_thread::get_id() != thread_.get_id()) return lanes_.wait(word, old, deadline);
    scheduler_.at(deadline, [] {});
    is_due_ = [this, &word, old, deadline] { return word.load() != old || scheduler_.now() >= deadline; };
    give_turn(false);
    await_turn(true);
  }

  void begin(std::function<void()> work) {
    is_due_ = [] { return true; };
    thread_ = std::thread([this, work = std::move(work)] {
      await_turn(true);
      work();
      give_turn(false);
    });
  }
  bool is_due() const { return is_due_ && is_due_(); }
  bool has_returned() const noexcept { return !thread_.joinable(); }
  /// Runs the coroutine until it waits or returns.
  void resume() {
    is_due_ = nullptr;
    give_turn(true);
    await_turn(false);
    if (!is_due_) thread_.join();
  }

 private:
  void give_turn(bool to_coroutine) {
    const std::lock_guard lock(mutex_);
    is_coroutines_turn_ = to_coroutine;
    changed_.notify_all();
  }
  void await_turn(bool of_coroutine) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return is_coroutines_turn_ == of_coroutine; });
  }

  testkit::SimScheduler& scheduler_;
  testkit::SimExecutor lanes_;
  std::function<bool()> is_due_;
  std::mutex mutex_;
  std::condition_variable changed_;
  bool is_coroutines_turn_ = false;
  std::thread thread_;
};

/// Keeps the instances from starting threads that check passwords.
class NoPasswords final : public port::Authenticator {
 public:
  void identify(std::shared_ptr<const port::User>, const port::Login&, const port::LoginContext&,
                Answer answer) override {
    answer(errc::auth_failed);
  }
};

class InstanceLog final : public Observer {
 public:
  explicit InstanceLog(const testkit::SimScheduler& scheduler) : scheduler_(scheduler) {}
  void log(LogLevel, std::string_view line) noexcept override {
    lines.push_back(fmt::format("{} ms: {}", scheduler_.now().ns / 1'000'000, line));
  }

  std::vector<std::string> lines;

 private:
  const testkit::SimScheduler& scheduler_;
};

/// Adds `SimInstances::service` and `SimInstances::balancer` to a simulated transport.
class ServiceTransport final : public port::Transport {
 public:
  using Records = std::function<std::vector<std::string>()>;

  ServiceTransport(std::shared_ptr<port::Transport> inner, Records records)
      : inner_(std::move(inner)), records_(std::move(records)) {}

  bool has_scheme(std::string_view scheme) const noexcept override { return inner_->has_scheme(scheme); }
  Result<std::unique_ptr<port::Listener>> listen(const std::string& address,
                                                 const port::ListenOptions& options,
                                                 port::Acceptor acceptor) override {
    return inner_->listen(address, options, std::move(acceptor));
  }
  std::shared_ptr<port::Connection> dial(const std::string& address, const port::DialOptions& options,
                                         std::shared_ptr<port::ConnectionHandler> handler) override {
    std::string to = options.record.empty() ? address : options.record;
    if (address == SimInstances::balancer) {
      const auto records = records_();
      if (!records.empty()) to = records[turn_++ % records.size()];
    }
    return inner_->dial(to, options, std::move(handler));
  }
  void look_up_records(const std::string& address, const std::weak_ptr<const void>&,
                       OnRecordsFound done) override {
    done(address == SimInstances::service ? records_() : std::vector<std::string>());
  }

 private:
  const std::shared_ptr<port::Transport> inner_;
  const Records records_;
  std::size_t turn_ = 0;
};

struct SimInstances::Process {
  /// Must outlive the store.
  std::shared_ptr<testkit::SimDisk> disk;
  std::shared_ptr<testkit::SimTransport> transport;
  std::shared_ptr<OpeningExecutor> executor;
  detail::NodeDependencies parts;
  std::optional<detail::PeerOpening> opening;
  Error error;
  bool is_killed = false;
  Readiness while_waiting;
  std::optional<Node> node;
};

struct SimInstances::Volume {
  /// Holds only the files that are beside the store: the id that the peer has drawn, and its record.
  std::string directory;
  std::shared_ptr<testkit::SimDisk> disk;
  std::shared_ptr<testkit::SimReplicas> replicas;
  std::optional<port::Identity> identity;
};

struct SimInstances::Machine {
  std::size_t number = 0;
  ClusterOptions options;
  std::shared_ptr<testkit::SeededEntropy> entropy;
  std::shared_ptr<InstanceLog> log;
  Volume volume;
  Volume detached;
  Error failure;
  std::unique_ptr<Process> process;
};

SimInstances::SimInstances(std::uint64_t seed, std::size_t count, Milliseconds call_timeout)
    : call_timeout_(call_timeout), simulation_{.seed = seed}, scheduler_(seed) {
  ClusterOptions shared{.key_file = make_key("cluster.key"),
                        .forming_timeout = std::chrono::seconds(10),
                        .make_transports = nullptr,
                        .auto_join = true};
  for (std::size_t i = 0; i < listed; ++i) shared.peers.push_back(testkit::SimCluster::address(i));
  for (std::size_t i = 0; i < count; ++i) {
    Machine& machine = *machines_.emplace_back(std::make_unique<Machine>());
    machine.number = i;
    machine.options = shared;
    machine.options.address = testkit::SimCluster::address(i);
    machine.entropy = std::make_shared<testkit::SeededEntropy>(seed * 31 + i);
    machine.log = std::make_shared<InstanceLog>(scheduler_);
    wipe(i);
  }
}

SimInstances::~SimInstances() {
  for (const auto& machine : machines_) end(*machine);
  while (!killed_.empty()) run_for(std::chrono::seconds(1));
}

ClusterOptions& SimInstances::options(std::size_t instance) { return machines_.at(instance)->options; }

std::string SimInstances::make_key(const std::string& name) const {
  (void)create_login_key(directory_.inside(name)).value();
  return directory_.inside(name);
}

void SimInstances::start(std::size_t instance) {
  if (machines_.at(instance)->process == nullptr) launch(*machines_[instance]);
}

void SimInstances::kill(std::size_t instance) { end(*machines_.at(instance)); }

void SimInstances::wipe(std::size_t instance) {
  Machine& machine = *machines_.at(instance);
  end(machine);
  machine.volume.directory = directory_.inside(std::to_string(++disks_));
  machine.volume.disk = std::make_shared<testkit::SimDisk>(scheduler_);
  machine.volume.replicas = std::make_shared<testkit::SimReplicas>(scheduler_, simulation_,
                                                                   testkit::MachineTime(), machine.entropy);
  machine.volume.identity.reset();
}

void SimInstances::detach_volume(std::size_t instance) {
  Machine& machine = *machines_.at(instance);
  machine.detached = machine.volume;
  wipe(instance);
}

void SimInstances::attach_volume(std::size_t instance) {
  Machine& machine = *machines_.at(instance);
  end(machine);
  machine.volume = std::exchange(machine.detached, {});
}

void SimInstances::isolate(std::size_t instance) {
  for (std::size_t other = 0; other < size(); ++other) {
    if (other == instance) continue;
    network_.cut(instance, other);
    network_.cut(other, instance);
  }
}

void SimInstances::set_frozen(std::size_t instance, bool frozen) {
  machines_.at(instance)->process->transport->set_frozen(frozen);
}

std::vector<std::string> SimInstances::started_addresses() const {
  std::vector<std::string> addresses;
  for (const auto& machine : machines_) {
    if (machine->process != nullptr) addresses.push_back(testkit::SimCluster::address(machine->number));
  }
  return addresses;
}

void SimInstances::launch(Machine& machine) {
  machine.process = std::make_unique<Process>();
  Process& process = *machine.process;
  port::PeerIdentity shared_certificate;
  for (std::size_t i = 0; i < size(); ++i) shared_certificate.certificate_hosts.push_back(std::to_string(i));
  process.disk = machine.volume.disk;
  process.transport = network_.attach(machine.number, shared_certificate);
  process.executor = std::make_shared<OpeningExecutor>(scheduler_);
  process.parts.clock = scheduler_.shared_clock();
  process.parts.executor = process.executor;
  process.parts.observer = machine.log;
  process.parts.entropy = machine.entropy;
  process.parts.call_timeout = call_timeout_;
  ClusterOptions options = machine.options;
  options.transports = {
      std::make_shared<ServiceTransport>(process.transport, [this] { return started_addresses(); })};
  options.on_waiting = [&process](const Readiness& now) { process.while_waiting = now; };
  process.opening = detail::PeerOpening::begin(options).value();
  process.executor->begin([this, &machine, &process] { open_store(machine, process); });
}

/// The steps of `Node::open` that may wait for other peers.
void SimInstances::open_store(Machine& machine, Process& process) {
  const auto passes = [&process](const auto& step) {
    if (!step) process.error = step.error();
    return step && !process.is_killed;
  };
  if (process.is_killed) return;
  port::StoreOptions options{.directory = machine.volume.directory,
                             .memory_budget = simulation_.node.memory_budget,
                             .opens_damaged = true};
  if (!machine.volume.identity && !passes(process.opening->bootstrap(process.parts, options))) return;
  auto store = process.disk->open(options, *machine.entropy);
  if (!passes(store)) return;
  process.parts.store = std::move(*store);
  machine.volume.identity = process.parts.store->identity();
  process.parts.peer_record = detail::open_peer_record(options.directory).value();
  if (passes(process.opening->prepare(*process.parts.store)))
    passes(process.opening->join(process.parts, options.directory));
}

void SimInstances::finish_opening(Machine& machine) {
  Process& process = *machine.process;
  if (process.error != errc::ok) {
    machine.failure = process.error;
    machine.log->log(LogLevel::error, process.error.text());
    end(machine);
    return launch(machine);
  }
  process.parts.replicas = machine.volume.replicas->start_process();
  process.node = detail::assemble(std::move(process.parts)).value();
  process.opening->serve(*process.node, std::make_unique<NoPasswords>()).value();
}

void SimInstances::end(Machine& machine) {
  auto process = std::move(machine.process);
  if (process == nullptr) return;
  process->is_killed = true;
  machine.volume.disk->kill();
  process->transport->crash(false);
  machine.volume.replicas->end_process(false);
  process->executor->stop();
  if (process->node) detail::Access::state(*process->node)->core().abandon();
  if (!process->executor->has_returned()) killed_.push_back(std::move(process));
  process.reset();
  machine.volume.replicas->release_executors();
}

void SimInstances::run_openings() {
  for (const auto& machine : machines_) {
    if (machine->process == nullptr || !machine->process->executor->is_due()) continue;
    machine->process->executor->resume();
    if (machine->process->executor->has_returned()) finish_opening(*machine);
  }
  for (const auto& process : killed_) {
    if (process->executor->is_due()) process->executor->resume();
  }
  std::erase_if(killed_, [](const auto& process) { return process->executor->has_returned(); });
}

void SimInstances::run_for(Milliseconds time) {
  const SteadyTime until = scheduler_.now() + time;
  scheduler_.at(until, [] {});
  const auto is_due = [](const auto& process) { return process != nullptr && process->executor->is_due(); };
  const auto must_return = [&] {
    return scheduler_.now() >= until || std::ranges::any_of(killed_, is_due) ||
           std::ranges::any_of(machines_, [&](const auto& machine) { return is_due(machine->process); });
  };
  while (scheduler_.now() < until) {
    run_openings();
    scheduler_.run_until(must_return, SteadyTime::never());
  }
}

bool SimInstances::run_until(const std::function<bool()>& condition, Milliseconds time) {
  const SteadyTime until = scheduler_.now() + time;
  while (!condition()) {
    if (scheduler_.now() >= until) return false;
    run_for(Milliseconds(100));
  }
  return true;
}

Node* SimInstances::node(std::size_t instance) const {
  const auto& process = machines_.at(instance)->process;
  return process != nullptr && process->node ? &*process->node : nullptr;
}

Readiness SimInstances::readiness(std::size_t instance) const {
  const auto& process = machines_.at(instance)->process;
  if (process == nullptr) return {};
  return process->node ? process->node->readiness() : process->while_waiting;
}

const std::optional<port::Identity>& SimInstances::identity(std::size_t instance) const {
  return machines_.at(instance)->volume.identity;
}

const Error& SimInstances::failure(std::size_t instance) const { return machines_.at(instance)->failure; }

std::size_t SimInstances::replica_count(std::size_t instance) const {
  return machines_.at(instance)->volume.replicas->names().size();
}

std::size_t SimInstances::count_logged(std::size_t instance, const std::string& text) const {
  const auto has_text = [&](const std::string& line) { return line.contains(text); };
  return static_cast<std::size_t>(std::ranges::count_if(machines_.at(instance)->log->lines, has_text));
}

std::string SimInstances::describe() const {
  constexpr std::size_t lines_max = 15;
  std::string text = fmt::format("seed {}, at {} ms\n", scheduler_.seed(), scheduler_.now().ns / 1'000'000);
  for (const auto& machine : machines_) {
    if (machine->log->lines.empty()) continue;
    text += fmt::format(
        "instance {}, peer {}: {}\n", machine->number,
        machine->volume.identity ? machine->volume.identity->peer.value : 0,
        node(machine->number) != nullptr ? node(machine->number)->readiness().reason : "not open");
    const auto& lines = machine->log->lines;
    for (std::size_t i = lines.size() - std::min(lines.size(), lines_max); i < lines.size(); ++i)
      text += "  " + lines[i] + "\n";
  }
  return text;
}

}  // namespace peerq::test
