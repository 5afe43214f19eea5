// The composition root of a node: chooses the implementation of each port for a real process.

#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <climits>
#include <cstdlib>
#include <filesystem>
#include <new>
#include <string>
#include <thread>
#include <tuple>
#include <utility>

#include "adapters/calendar/system_calendar.hpp"
#include "adapters/replication/configuration.hpp"
#include "adapters/replication/raft_factory.hpp"
#include "adapters/runtime/system_clock.hpp"
#include "adapters/runtime/thread_pool.hpp"
#include "adapters/security/body_digest.hpp"
#include "adapters/security/receipt_sealer.hpp"
#include "adapters/security/system_entropy.hpp"
#include "adapters/storage/bootstrap_id.hpp"
#include "adapters/storage/clock_file.hpp"
#include "adapters/storage/disk/disk_share.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/lmdb/lmdb_version.hpp"
#include "adapters/storage/open_store.hpp"
#include "adapters/storage/place_file.hpp"
#include "adapters/storage/shards/replica_directories.hpp"
#include "adapters/storage/tables/delta_budget.hpp"
#include "adapters/storage/upgrade_file.hpp"
#include "adapters/wire/codec.hpp"
#include "api/arguments.hpp"
#include "api/deadline.hpp"
#include "api/ending_nodes.hpp"
#include "api/monitoring/default_log.hpp"
#include "api/monitoring/monitor.hpp"
#include "api/monitoring/monitor_calls.hpp"
#include "api/node_state.hpp"
#include "api/open/client_dependencies.hpp"
#include "api/open/directory_host.hpp"
#include "api/open/directory_server.hpp"
#include "api/open/make_executor.hpp"
#include "api/open/node_dependencies.hpp"
#include "api/open/peer.hpp"
#include "api/open/shards.hpp"
#include "call/guard/adapters.hpp"
#include "call/meters.hpp"
#include "os/cancellation.hpp"
#include "os/memory.hpp"
#include "os/resource_limits.hpp"
#include "peerq/base/input.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/node.hpp"

namespace peerq {

namespace {

/// Objects that the store and the executor refer to. They must live as long as the node.
struct HostEnvironment {
  storage::SystemFileSystem file_system;
  std::shared_ptr<HostExecutor> host;
  std::shared_ptr<runtime::HostLoop> loop = std::make_shared<runtime::HostLoop>();
  std::shared_ptr<storage::DiskShare> disk = std::make_shared<storage::DiskShare>();
  std::shared_ptr<storage::DeltaShare> memory;
  storage::ShrinkOptions shrink;
  std::function<void()> on_exception;
  storage::Sharing sharing = storage::Sharing::none;
  std::shared_ptr<storage::FormatShare> formats = std::make_shared<storage::FormatShare>();
};

/// Resolves the symbolic links in the part of an absolute path that exists.
std::string without_symbolic_links(const std::string& path) {
  std::array<char, PATH_MAX> resolved{};
  if (::realpath(path.c_str(), resolved.data()) != nullptr) {
    // The text of a link in /proc need not name its target, which may be in another mount namespace.
    if (storage::file_identity(resolved.data()) != storage::file_identity(path)) return path;
    return resolved.data();
  }
  const std::string parent = storage::parent_of(path);
  if (parent == "/" || path.size() >= resolved.size()) return path;
  return without_symbolic_links(parent) + path.substr(parent.size());
}

/// Some files are opened later, when the working directory or a link in the path may have changed.
std::string resolved_data_path(const std::string& path) {
  std::error_code failed;
  const std::string absolute = std::filesystem::absolute(path, failed).string();
  return failed ? path : without_symbolic_links(absolute);
}

constexpr std::uint64_t max_disk_bytes_min = 1024 * 1024;

/// `limit` completes "must be ...".
Error wrong_node_size(const std::string& option, std::uint64_t size, const std::string& limit) {
  return {errc::invalid_argument, option + " is " + engine::size_text(size) + ", but must be " + limit};
}

Error check(const NodeOptions& options) {
  const auto at_least = [](std::uint64_t min) { return "at least " + engine::size_text(min); };
  if (options.data_dir.empty())
    return {errc::invalid_argument, "`data_dir` is empty; it must name a directory"};
  if (options.max_disk_bytes != 0 && options.max_disk_bytes < max_disk_bytes_min)
    return wrong_node_size("`max_disk_bytes`", options.max_disk_bytes,
                           "0 (no limit) or " + at_least(max_disk_bytes_min));
  if (options.memory_budget < limits::memory_budget_min)
    return wrong_node_size("`memory_budget`", options.memory_budget, at_least(limits::memory_budget_min));
  if (options.max_waiting_bytes < limits::max_waiting_bytes_min)
    return wrong_node_size("`max_waiting_bytes`", options.max_waiting_bytes,
                           at_least(limits::max_waiting_bytes_min));
  return detail::check_timeout(options.call_timeout);
}

/// The replicas run on the host's executor, or else on a pool that has no thread until one of them needs it.
detail::SpreadDependencies spread_dependencies(const port::StoreOptions& options,
                                               const detail::NodeDependencies& parts,
                                               const std::shared_ptr<HostEnvironment>& environment) {
  const auto open = [environment, entropy = parts.entropy,
                     observer = parts.observer](const port::StoreOptions& own) {
    return storage::open_store(own, environment->file_system, *entropy, *observer, environment->disk,
                               environment->memory, environment->shrink, environment->on_exception,
                               storage::Sharing::none, {}, environment->formats);
  };
  const std::shared_ptr<runtime::ThreadPool> pool =
      environment->host == nullptr ? runtime::make_thread_pool(parts.observer) : nullptr;
  if (pool != nullptr) parts.guard->on_discard(pool, [](runtime::ThreadPool& threads) { threads.stop(); });
  const std::shared_ptr<HostExecutor> host = pool != nullptr ? pool : environment->host;
  return {.stores = storage::make_replica_directories(options.directory, open),
          .store_options = options,
          .make_executor = [host, guard = parts.guard,
                            loop = environment->loop] { return detail::make_lanes_on(*host, guard, loop); },
          .stop_threads = pool != nullptr ? [pool] { pool->stop(); } : std::function<void()>(),
          .ensure_thread = [pool] { return pool == nullptr || pool->ensure_thread(); }};
}

std::optional<port::DiskUsage> measure_disk(const port::StoreOptions& options,
                                            const storage::HeldDirectory& directory) {
  const auto facts = storage::SystemFileSystem().facts(directory.locate().value_or(options.directory));
  if (!facts) return std::nullopt;
  return port::DiskUsage{.free_bytes = facts->free_bytes, .limit_bytes = options.max_disk_bytes};
}

void measure_host(const port::StoreOptions& options, const storage::HeldDirectory& directory,
                  const HostEnvironment& environment, Metrics& out) {
  if (const auto disk = measure_disk(options, directory)) out.disk.free_bytes = disk->free_bytes;
  out.disk.limit_bytes = options.max_disk_bytes;
  out.memory.resident_bytes = os::anonymous_bytes();
  out.memory.budget_bytes = options.memory_budget;
  out.memory.unsaved_bytes = environment.memory->bytes.load();
}

/// A node must open on a full disk. The file then stays empty, which gives no user more than is due.
WallTime upgrade_time_of(const std::string& directory, port::Store& store) {
  if (const auto recorded = storage::read_upgrade_file(directory)) return *recorded;
  const WallTime time = detail::last_catalog_time(store);
  std::ignore = storage::write_upgrade_file(directory, time);
  return time;
}

Result<void> open_directory(const port::StoreOptions& options, detail::NodeDependencies& parts,
                            const std::shared_ptr<HostEnvironment>& environment) {
  auto store =
      storage::open_store(options, environment->file_system, *parts.entropy, *parts.observer,
                          environment->disk, environment->memory, environment->shrink,
                          environment->on_exception, environment->sharing, parts.stop, environment->formats);
  if (!store) return std::move(store).error();
  parts.store = std::move(*store);
  parts.keep_alive = environment;
  parts.upgrade_time = upgrade_time_of(options.directory, *parts.store);
  parts.clock_records = storage::open_clock_file(options.directory, storage::read_boot());
  const storage::HeldDirectory directory(options.directory);
  parts.measure_host = [options, directory, environment](Metrics& out) {
    measure_host(options, directory, *environment, out);
  };
  parts.measure_disk = [options, directory] { return measure_disk(options, directory); };
  parts.check_directory = [directory] { return directory.check_not_replaced(); };
  parts.replicas = spread_dependencies(options, parts, environment);
  return {};
}

ClusterOptions with_standard_addresses(ClusterOptions options) {
  const bool uses_tls = !options.tls.certificate_file.empty() || !options.credentials_file.empty();
  const auto standard = [uses_tls](const std::string& address) {
    return detail::input::standard_address(address, uses_tls);
  };
  options.address = standard(options.address);
  options.listen = standard(options.listen);
  for (std::string& peer : options.peers) peer = standard(peer);
  for (const auto& [address, local] : std::exchange(options.local_addresses, {}))
    options.local_addresses.emplace(standard(address), standard(local));
  return options;
}

Result<Node> open_peer(const ClusterOptions& options, port::StoreOptions store_options,
                       detail::NodeDependencies& parts, const std::shared_ptr<HostEnvironment>& environment) {
  if (auto supported = replication::check_raft(); !supported) return supported.error();
  if (auto supported = storage::check_lmdb_version(); !supported) return supported.error();
  store_options.opens_damaged = true;
  auto peer = detail::PeerOpening::begin(options);
  if (!peer) return std::move(peer).error();
  if (auto found = peer->bootstrap(parts, store_options); !found) return found.error();
  if (auto opened = open_directory(store_options, parts, environment); !opened) return opened.error();
  storage::remove_bootstrap_id(store_options.directory);
  auto record = detail::open_peer_record(store_options.directory);
  if (!record) return std::move(record).error();
  parts.peer_record = std::move(*record);
  if (auto prepared = peer->prepare(*parts.store); !prepared) return prepared.error();
  if (auto joined = peer->join(parts, store_options.directory); !joined) return joined.error();
  auto node = detail::assemble(std::move(parts));
  if (!node) return node;
  if (auto serving = os::catch_shortage([&] { return peer->serve(*node); }); !serving) return serving.error();
  return node;
}

Result<void> start_threads(detail::NodeDependencies& parts, const HostEnvironment& environment) {
  auto executor = detail::make_executor(environment.host, parts.observer, parts.guard, environment.loop);
  if (!executor) return std::move(executor).error();
  parts.executor = std::move(*executor);
  return {};
}

/// Starts threads only after the directory is locked: a fork of the process that holds it may be unable to
/// start any.
Result<Node> open_standalone(const port::StoreOptions& options, detail::NodeDependencies parts,
                             const std::shared_ptr<HostEnvironment>& environment) {
  const bool is_new = !storage::path_exists(options.directory + "/FORMAT");
  if (auto opened = open_directory(options, parts, environment); !opened) return opened.error();
  const auto members = detail::members_of(parts.store->log());
  if (!members) return members.error();
  if (members->damage.code != errc::ok) return members->damage;
  if (members->is_empty || (!members->peers.empty() && !members->is_standalone())) {
    return Error(errc::invalid_argument,
                 options.directory +
                     " belongs to a peer of a cluster and cannot be opened as a single node; "
                     "connect to the running peer, or open it with `NodeOptions::cluster`");
  }
  const storage::Place here = storage::read_place(options.directory);
  if (is_new) storage::record_first_place(options.directory, here);
  parts.floor_of_copy = [directory = options.directory, here,
                         entropy = parts.entropy](std::uint64_t current) {
    return storage::sequence_floor_at(directory, here, current, *entropy);
  };
  if (auto started = start_threads(parts, *environment); !started) return started.error();
  return detail::assemble(std::move(parts));
}

/// Adds advice to an error about corruption that the node cannot repair in place. `cluster` is null for a
/// single node.
Error with_recovery_advice(Error error, const std::string& directory, const ClusterOptions* cluster) {
  if (error.code != errc::corrupt) return error;
  if (cluster != nullptr && cluster->auto_join) {
    error.detail += "; if the other peers are a majority, start this one on an empty directory to replace it";
  } else if (cluster != nullptr) {
    error.detail += "; if the cluster has other peers, run \"peerq cluster replace " + cluster->address +
                    " " + cluster->address +
                    "\" against one of them, then start this one as a new peer on an empty directory";
  }
  error.detail += "; to copy what is intact to a new directory, run \"peerq salvage " + directory + " NEW\"";
  return error;
}

}  // namespace

namespace detail {

SharedBytes initial_configuration() {
  return replication::encode_configuration({{.id = PeerId(1),
                                             .address = std::string(standalone_address),
                                             .role = replication::ServerRole::voter}});
}

NodeDependencies system_dependencies(const NodeOptions& options) {
  NodeDependencies parts;
  parts.observer = observer_or_default(options.observer);
  parts.guard = std::make_shared<node::ExceptionGuard>("node", parts.observer);
  parts.clock = runtime::make_system_clock();
  parts.entropy = security::make_system_entropy();
  parts.max_waiting_bytes = options.max_waiting_bytes;
  parts.real_time = true;
  parts.call_timeout = options.call_timeout;
  if (options.trim_heap) parts.trim_heap = os::release_free_memory;
  return parts;
}

WallTime last_catalog_time(port::Store& store) {
  WallTime time = store.catalog().stamps().wall;
  const LogIndex first = next(store.catalog().applied());
  const auto state = store.log().state(catalog_shard);
  if (!state || first > state->last) return time;
  const auto codec = wire::make_codec();
  const auto decoder = codec->make_decoder();
  // The recovery reports what cannot be read.
  std::ignore = store.log().read(catalog_shard, first, state->last, [&](const port::LogRecord& record) {
    if (record.type != port::EntryType::command) return Result<void>();
    if (const auto entry = decoder->decode(record.body)) time = std::max(time, entry->header.stamps.wall);
    return Result<void>();
  });
  return time;
}

Result<Node> assemble(NodeDependencies parts) {
  const port::Identity identity = parts.store->identity();
  auto sealer = security::make_receipt_sealer(identity.receipt_key);
  const auto catalog_log = parts.store->log().state(catalog_shard);
  const bool started_without_log = catalog_log && catalog_log->last == LogIndex();
  auto executor = parts.executor;
  const auto guard = parts.guard;
  const auto peer_record = parts.peer_record;
  const auto waiting_bytes = parts.budgets.waiting_bytes;
  auto resources = std::exchange<node::NodeResources>(parts, {});
  resources.meters = std::make_shared<node::Meters>(resources.clock);
  resources.codec = wire::make_codec();
  resources.digest = security::make_body_digest();
  if (resources.calendar == nullptr) resources.calendar = calendar::make_calendar();
  resources.has_replica_stores = parts.replicas.has_value();
  auto made = make_node_service(std::move(resources), parts);
  if (!made) return std::move(made).error();
  const std::shared_ptr<node::LocalNode> local(*made, &(*made)->local_node());
  auto monitor =
      std::make_shared<NodeMonitor>(MonitorDependencies{.node = local,
                                                        .measure_host = std::move(parts.measure_host),
                                                        .waiting_bytes = waiting_bytes,
                                                        .check_directory = std::move(parts.check_directory),
                                                        .peer_record = peer_record,
                                                        .started_without_log = started_without_log});
  auto service = node::make_guarded_service(*made);
  auto state = std::make_shared<NodeState>(NodeStateDependencies{.core = std::move(service),
                                                                 .executor = std::move(executor),
                                                                 .sealer = std::move(sealer),
                                                                 .entropy = std::move(parts.entropy),
                                                                 .keep_alive = std::move(parts.keep_alive),
                                                                 .real_time = parts.real_time,
                                                                 .identity = identity,
                                                                 .call_timeout = parts.call_timeout,
                                                                 .monitor = std::move(monitor)});
  serve_monitor_calls(**made, state);
  // From here on, tasks may be running, and only `state` can stop them.
  Result<void> recovered;
  node::guarded(guard.get(), [&] { recovered = local->root()->recover(); });
  if (state->has_failed()) recovered = state->failure();
  if (!recovered) {
    state->discard();
    return std::move(recovered).error();
  }
  if (peer_record->is_new()) watch_first_readiness(*state);
  return Access::node(std::move(state));
}

}  // namespace detail

namespace {

Result<Node> open_once(const NodeOptions& options, storage::Sharing sharing) {
  if (options.stop.stop_requested()) return detail::stopped_open(options);
  detail::NodeDependencies parts = detail::system_dependencies(options);
  parts.stop = options.stop;
  auto environment = std::make_shared<HostEnvironment>();
  environment->host = options.executor;
  environment->sharing = sharing;
  environment->on_exception = [guard = parts.guard] { guard->fail(); };
  environment->shrink = {.trim_heap = options.trim_heap, .compact_files = options.compact_files};
  environment->memory = std::make_shared<storage::DeltaShare>(options.memory_budget);
  port::StoreOptions store_options{.directory = options.data_dir,
                                   .max_disk_bytes = options.max_disk_bytes,
                                   .memory_budget = options.memory_budget,
                                   .initial_configuration = detail::initial_configuration()};
  if (!options.cluster) {
    auto node = open_standalone(store_options, std::move(parts), environment);
    if (!node) return with_recovery_advice(std::move(node).error(), options.data_dir, nullptr);
    return node;
  }
  if (auto started = start_threads(parts, *environment); !started) return started.error();
  const ClusterOptions cluster = with_standard_addresses(*options.cluster);
  // Unless a node takes the executor, one of its tasks may hold the last other reference, and a thread cannot
  // join itself.
  const auto stop_executor = [](detail::NodeDependencies* left) {
    if (left->executor != nullptr) left->executor->stop();
  };
  const std::unique_ptr<detail::NodeDependencies, decltype(stop_executor)> stopper(&parts, stop_executor);
  auto peer = open_peer(cluster, std::move(store_options), parts, environment);
  if (!peer) return with_recovery_advice(std::move(peer).error(), options.data_dir, &cluster);
  return peer;
}

constexpr auto lock_poll = std::chrono::milliseconds(10);

/// Takes the directory over from the processes of `Client::open`. They would otherwise keep a restarted
/// server out for as long as one of them runs.
Result<Node> open_shared(const NodeOptions& options) {
  using storage::DirectoryLock;
  const std::string& directory = options.data_dir;
  const auto clock = runtime::make_system_clock();
  const SteadyTime deadline = detail::deadline_after(clock->steady(), options.call_timeout);
  const auto must_displace = [&] {
    return DirectoryLock::sharing_of(directory) == storage::Sharing::client &&
           detail::check_may_host(directory).code == errc::ok && clock->steady() < deadline;
  };
  for (;;) {
    const auto claim = DirectoryLock::claim(directory);
    while (must_displace()) {
      if (options.stop.stop_requested()) return detail::stopped_open(options);
      detail::wake_host(directory, options.stop);
      std::this_thread::sleep_for(lock_poll);
    }
    auto node = detail::open_serving_node(options, storage::Sharing::node, {});
    // A new directory cannot be claimed, so a client may have come first.
    if (node.error() != errc::data_dir_locked || !must_displace()) return node;
  }
}

}  // namespace

Result<NodeOptions> detail::checked_options(NodeOptions options) {
  if (Error error = peerq::check(options); error.code != errc::ok) return error;
  const auto path = input::read_path(options.data_dir);
  if (!path) return path.error();
  options.data_dir = resolved_data_path(*path);
  options.observer = observer_or_default(options.observer);
  return options;
}

Result<Node> detail::open_serving_node(const NodeOptions& options, storage::Sharing sharing,
                                       HostCallbacks host) {
  auto node = open_once(options, sharing);
  if (!node) return node;
  NodeState& state = *Access::state(*node);
  auto server = DirectoryServer::start(state, options.data_dir, std::move(host));
  if (!server) {
    (void)node->close();
    return std::move(server).error();
  }
  state.attach(std::move(*server));
  return node;
}

Result<void> Node::validate(const NodeOptions& options) {
  const os::CancellationDisabled no_cancellation;
  if (Error error = peerq::check(options); error != errc::ok || !options.cluster) return error;
  return detail::PeerOpening::begin(with_standard_addresses(*options.cluster)).error();
}

/// The directory may be locked by a node that was just destroyed, which is worth waiting for.
Result<Node> Node::open(const NodeOptions& options) try {
  const os::CancellationDisabled no_cancellation;
  constexpr auto ending_node_wait = std::chrono::seconds(5);
  const auto checked = detail::checked_options(options);
  if (!checked) return checked.error();
  const auto deadline = std::chrono::steady_clock::now() + ending_node_wait;
  for (;;) {
    const bool may_wait = detail::EndingNodes::any() && std::chrono::steady_clock::now() < deadline;
    auto node = options.shared ? open_shared(*checked) : open_once(*checked, storage::Sharing::none);
    if (node || node.error() != errc::data_dir_locked || !may_wait) return node;
    std::this_thread::sleep_for(lock_poll);
  }
} catch (const std::bad_alloc&) {
  return Error(errc::limit_exceeded, "out of memory");  // short enough to need no allocation
}

}  // namespace peerq
