#pragma once
// A node: the durable queues of one data directory, embedded in this process.
#include "peerq/base/header_begin.ipp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>

#include "peerq/backup.hpp"
#include "peerq/base/export.hpp"
#include "peerq/base/result.hpp"
#include "peerq/cluster.hpp"
#include "peerq/host_executor.hpp"
#include "peerq/metrics.hpp"
#include "peerq/observer.hpp"
#include "peerq/queue_service.hpp"

namespace peerq {

struct NodeOptions {
  /// The data directory; created if missing. Only one `Node` can have it open at a time; `Client::open` lets
  /// several processes share it. A leading `~` is the home directory, and an address such as `tls://host` is
  /// refused, unless a folder of that very name exists.
  ///
  /// The parent of an existing directory needs only mode 0711. Network and shared file systems (NFS, SMB,
  /// CephFS, 9P, Lustre, GFS2, OCFS2 and others) get `data_dir_unsupported`, because their locks and memory
  /// maps are unreliable. FUSE and virtiofs get a warning, since their safety depends on the driver. tmpfs
  /// works, but loses its contents at a reboot.
  ///
  /// An open directory is protected against changes from outside (S89):
  /// - It stays locked if any file is removed or replaced. A node that shares it restores `LOCK` and `SOCKET`
  ///   within about a second, with a warning. If the node logs that the directory itself cannot be locked,
  ///   others are kept out only while `LOCK` or `log/lock.mdb` is in place.
  /// - If a data file or the journal is removed or replaced, the node fails at its next write. A lost
  ///   `FORMAT` is written again. Without `log` or `state`, an open gets `corrupt`; restore a backup, or use
  ///   `salvage`.
  /// - systemd-tmpfiles skips the folders with the data. It can still remove the small files beside them, and
  ///   all files of a closed directory.
  /// - After the directory or a folder above it is renamed, the node needs `/proc` for new shards and
  ///   backups. It notices another directory at its path at the next commit or readiness check, or within a
  ///   second if it shares the directory.
  ///
  /// In another user's directory, root follows a symbolic link only to a folder of that user, such as `log`
  /// on another disk. Any other link in place of peerq's files or folders gets `data_dir_unsupported`. The
  /// user can still redirect root by replacing a file just after that check, so run peerq as that user unless
  /// you trust them.
  std::string data_dir = {};
  /// Disk budget in bytes: at least 1 MiB, or 0 for no limit. Part of it is reserved for leases, deletes and
  /// checkpoints, so sends get `storage_full` before it is reached. It never refuses a delete.
  /// It covers the data files, the journal and the reserve, and is read at open. A limit below 256 pages is
  /// raised to that, with a warning. It can be exceeded by a follower whose limit is lower than its leader's,
  /// by draining many FIFO groups or deduplication ids, and by dead letters that are received and not
  /// deleted.
  ///
  /// The reserve grows with the stored data and the open sessions, and sends are refused once it cannot grow.
  /// Pending sends count too, and a large message may be refused while smaller ones fit. In a cluster, sends
  /// are refused briefly if the leader runs out of space before another peer has taken over. While the
  /// directory exceeds a limit that was lowered, the node also refuses a reject, a nack with a reason,
  /// pausing or parking a group, and starting a redrive.
  std::uint64_t max_disk_bytes = 0;
  /// Bytes of memory for changes that are not yet checkpointed; at least 4 MiB, and 64 MiB by default. The
  /// rest is kept only on disk. A restart after a crash stays within the budget too, because the log is
  /// replayed in small pieces.
  ///
  /// The budget also covers the checkpoint, which starts at a quarter of it, at most 16 MiB, so a smaller
  /// budget than the default means more writes. These come on top of it:
  /// - up to 64 MiB of messages being written, 4 MiB for the journal's buffer, and 4 MiB of finished
  ///   asynchronous sends that are kept for reuse;
  /// - about 200 B for a queue (measured with 99,000 short names), 1 KiB for a waiting receiver, and 0.5 MiB
  ///   for every 10 million deduplication ids and groups;
  /// - in a busy cluster, 16 MiB of recent log entries for the shared queues, and as much for all spread
  ///   shards together;
  /// - for each replica of a spread shard, up to 1 MiB of messages being written, and LMDB's pages from its
  ///   largest checkpoint until it returns disk space.
  std::size_t memory_budget = limits::memory_budget_default;
  /// Limit on the bytes of asynchronous sends that are waiting to be written or for space in a full queue; at
  /// least 1 MiB, and 256 MiB by default. Further sends get `limit_exceeded` until some of the pending ones
  /// complete, while blocking calls wait. Sends from clients count too. A client buffers up to 256 MiB.
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
  /// Receives log lines, events and counters. If it is null, warnings and errors go to standard error, at a
  /// limited rate and without ever waiting (S125). `std::make_shared<peerq::Observer>()` discards them.
  std::shared_ptr<Observer> observer = {};
  /// Runs the node's work. If null, the node starts its own threads. A `Consumer` starts threads for its
  /// handlers in either case, unless `ConsumerOptions::executor` is set.
  std::shared_ptr<HostExecutor> executor = {};
  /// Timeout of calls that have none of their own; at least 1 ms, and 30 s by default. See `Queue::within`.
  Milliseconds call_timeout = limits::timeout_default;
  /// If set, the node is a peer of a cluster; otherwise it is a single node.
  std::optional<ClusterOptions> cluster = {};
  /// Calls `malloc_trim` after a backlog is drained, so that glibc returns free memory to the system. That
  /// affects the whole process: with a large, fragmented heap it can block every allocation for seconds.
  /// `MALLOC_MMAP_THRESHOLD_=1048576` in the environment also makes glibc return that memory.
  bool trim_heap = false;
  /// Compacts the data files after a backlog is drained, for which peerq writes LMDB's pages itself. If
  /// false, the files reuse their free space but do not return it.
  /// The same applies, with a warning, to an LMDB that is newer than the tested ones.
  ///
  /// Some space stays in use. Scattered messages of 1 KiB keep a page of 4 KiB each. While a member of the
  /// cluster is down or behind, the others keep about 25 MiB more for it. Under a light load the journal
  /// grows by 4 KiB per commit, and is truncated about once a minute. A backup or a snapshot transfer delays
  /// shrinking until it has ended.
  bool compact_files = true;
  /// Lets other processes of the directory's owner, and root, use the directory through `Client::open` and
  /// `peerq --dir` while this node runs. If such a process is the host already, it hands the directory over
  /// within `call_timeout`. `Client::open` always shares.
  bool shared = false;
  /// Lets `Client::open` create `memory` queues, although they lose their messages whenever the host changes.
  /// A `Node` always can.
  bool allow_memory_queues = false;
  /// For scripts that use `Client::open`: if this process is the host, it hands the directory over to any
  /// process that opens it without this option, and goes on as a client. That keeps an application's queues
  /// from running at a script's priority. The handover waits while a `memory` queue holds messages or
  /// schedules (S88). A `Node` ignores it.
  bool yield_host = false;
  /// Makes `Node::open` or `Client::open` return `cancelled` instead of waiting any longer for other peers,
  /// the directory's lock or its host. The directory can then be opened again. It does not interrupt the
  /// replay of the log, and has no effect once the call has returned (S116).
  std::stop_token stop = {};
};

/// An open data directory. A node is movable. Its queue handles and deliveries may outlive it; their calls
/// then get `closed`.
///
/// Destroying a node without `close` first completes the asynchronous sends and settlements that were started
/// before, for up to 2 s (S56). The rest is like a crash that loses no acknowledged data, and takes at most
/// 100 ms, even in a completion handler. If a write or a handler is still running, the directory stays locked
/// until it ends.
///
/// The effect of a failed allocation or another exception depends on where it is thrown:
/// - In a call, before the node has the request or after it has answered: the call throws `std::bad_alloc`,
///   and may have taken effect. An asynchronous call that throws never calls its handler; one that has no
///   memory for its result answers `outcome_unknown`.
/// - In `open`: it returns `limit_exceeded` or `node_failed`, and releases the directory.
/// - In a consumer's handler, `on_error` or `executor`: only that `Consumer` is affected.
/// - In the node or a consumer itself, a completion handler or the `HostExecutor`: the node stops with
///   `node_failed`. A `Client` stops in the same way, and must be connected again.
/// - In a transport, the HTTP server or a password check: the affected connections end; for `tcp://`,
///   `tls://` and `shm://`, all of that transport. Clients reconnect and repeat their calls.
/// - In an `Observer`: the process ends.
///
/// If no memory is left at all, completion handlers may run on any thread. When a node fails, the stop tokens
/// of its consumers' handlers are stopped. A call that fails because of `ulimit -n`, `ulimit -u` or
/// `pids.max` names that limit, and existing connections are still served while descriptors are short.
/// **Thread** any.
class PEERQ_API Node : public QueueService {
 public:
  /// Opens or creates the data directory and recovers its contents. Blocks on disk I/O; a peer of a new
  /// cluster also waits for all the other initial members.
  ///
  /// It replays the log since the last checkpoint: at most 64 MiB by default, but 1 GiB or more on a peer
  /// that was sending a snapshot. It waits up to 5 s for a node of this process that is still finishing its
  /// last write or handler in the directory.
  ///
  /// The memory maps take 2.5 times the size of the disk or of `max_disk_bytes` as address space; for a disk,
  /// between 80 GiB and 1.25 TiB. Under `ulimit -v` or valgrind they take half of the free address space
  /// (more if existing files need it), so the state can grow to about a sixth of it. The n-th node of a
  /// process takes at most 1/(n + 1) of the free address space, which on x86-64 matters from about 40 nodes
  /// on large disks. Each data file stays below `ulimit -f`. Under a `ulimit -v` below 2 GiB, a peer, a
  /// shared directory or a program with threads of its own needs `MALLOC_ARENA_MAX=1`, which the tool sets
  /// itself.
  ///
  /// If descriptor 0, 1 or 2 is closed, it is filled with a placeholder that fails with `EBADF`; use `dup2`
  /// to replace it. No descriptor survives `exec`, but a program that another thread starts during `open`,
  /// `backup` or `restore` can inherit `data.mdb`. The child of a `fork` closes its copies of the lock, the
  /// listeners and the connections.
  /// **Errors** invalid_argument, data_dir_unsupported, data_dir_locked, storage_full, corrupt,
  /// version_mismatch, node_failed, limit_exceeded, cancelled; not_supported: `shared` is set, but the socket
  /// or shared memory cannot be created. For a peer also in_use; config_insecure; timeout: the detail names
  /// the missing members, or says that this peer was not added; peer_rejected: the cluster was formed without
  /// this directory.
  static Result<Node> open(const NodeOptions& options);

  /// Returns the error that `open` would report about these options before it looks at the data directory.
  /// It reads the peer's key and credentials files, but opens nothing.
  /// **Errors** invalid_argument, config_insecure. **Thread** any; blocks on disk I/O.
  static Result<void> validate(const NodeOptions& options);

  /// Opens a node without a data directory, for work between threads. It creates no file, and its queues end
  /// with it, whatever a call says about being durable (S114). Topics, and queues that are declared without a
  /// durability, are `memory`. Another durability gets `not_supported`. That includes the default of
  /// `QueueOptions`, so use `declare_queue` rather than `create_queue`. Only `max_messages` and `max_bytes`
  /// limit the memory of a queue; `memory_budget` does not.
  /// **Errors** invalid_argument, also if `data_dir`, `max_disk_bytes`, `cluster` or `shared` is set;
  /// limit_exceeded, node_failed.
  static Result<Node> open_in_memory(const NodeOptions& options = {});

  /// Confirms that a wall clock jump of more than a day was time that really passed (S64). Messages from
  /// before the jump, including those sent since the boot, grow older by it, and may expire or fall due.
  /// Later messages are not affected.
  void confirm_clock();

  /// Returns this peer's figures for monitoring. It asks no other peer, so it also answers without a quorum.
  /// **Errors** closed, timeout, node_failed.
  /// **Thread** blocks while the shards are read, but not for a commit.
  Result<Metrics> metrics(const MetricsOptions& options = {}) const;
  /// Returns whether requests can be served now, or why not. Never blocks.
  Readiness readiness() const;

  /// Removes this peer from its cluster for good. Returns once its replicas have moved and it is no longer a
  /// member; close the node then. Several peers may leave at once, and repeating the call changes nothing.
  /// The last voter keeps serving until a successor has joined and votes. The `memory` queues whose home this
  /// peer is continue empty on another member.
  /// **Errors** timeout: the detail says whether the removal is recorded, and so continues; in_use: it is the
  /// home of an `interval` queue; not_supported: this is a single node; invalid_argument: it is still the
  /// last voter at the timeout; peer_rejected: the others reject this peer, but it knows of no removal;
  /// closed.
  /// **Thread** blocks; do not call it from a handler.
  Result<void> leave_cluster(Milliseconds timeout = std::chrono::hours(1));
  /// Returns whether a member has confirmed that this peer has left or was removed. Its directory can then
  /// never rejoin. That can happen at any time after a restart, because a recorded removal continues. It is
  /// false for a single or a closed node. Never blocks.
  bool has_left_cluster() const;

  /// Writes a backup to `directory` while the node keeps running; senders and receivers do not wait for it.
  /// It contains everything acknowledged before the call, except in `memory` queues and in `interval` queues
  /// whose home is not the leader. Spread shards are read from their leaders, each as of its own moment.
  /// `restore` turns the backup into a data directory.
  ///
  /// A backup takes no lock and 1 MiB of memory. With spread shards it starts again, for five attempts in
  /// all, if a leader changes or a shard is created or retired. Dead letters and redrives wait while the
  /// shards are pinned, or for 60 s if the caller dies just then. Four such backups can run at once.
  ///
  /// During a backup the node's files cannot reuse pages, so they grow by some MB/s under load. The backup
  /// gives up when that has taken half of the free space, and more than 1 MiB. If the node's disk is full, a
  /// copy of the journal, at most 192 MiB, stays in memory until the backup ends.
  /// **Errors** invalid_argument: `directory` holds anything but `lost+found`; storage_full: the target has
  /// no space, or the node's own files grew too much during the backup; corrupt: the copied data is corrupt;
  /// not_supported: the cluster has no spread shards and this peer is not the active leader; no_quorum: a
  /// shard has no leader, or keeps changing it; data_dir_unsupported, node_failed: a file cannot be read or
  /// written; cancelled, closed, timeout. After an error the partial copy is removed.
  /// **Durable** on return. **Thread** blocks on disk I/O; do not call it from a handler.
  Result<BackupSummary> backup(const std::string& directory, const BackupOptions& options = {});

 private:
  friend struct detail::Access;
  explicit Node(std::shared_ptr<detail::NodeState> state) noexcept : QueueService(std::move(state)) {}
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
