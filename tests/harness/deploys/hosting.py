"""A platform that runs the instances of examples/service/service.cpp, each on a host of its own.

It knows only what Kubernetes would: whether an instance is ready, and whether it has exited. The name of the
service has one record for each running instance. Every ready instance gets numbered jobs over HTTP. Instances
that join and leave run as examples/service.yaml and examples/service_founders.yaml say.
"""

import itertools
import signal
import time
from contextlib import ExitStack

from deploys import manifest
from rig import PATIENCE, Rig, json_lines, repeating, run, status_of, wait_until
from slow_link.network import CLONE_NEWNET, SwitchedHost, add_switch, check_call, configure, libc

CLONE_NEWNS = 0x00020000
SERVICE_NAME = manifest.SERVICE_NAME
SERVICE = f"tls://{SERVICE_NAME}:7400"
FOUNDERS = 3
BACKLOG = [f"waiting {number}" for number in range(1000)]
PAUSE_LIMIT = 3  # seconds
# A leave hands over replicas, in some scenarios over a slow link.
LEAVE_SECONDS = 3 * PATIENCE


class Instance:
    """One host, its data directory, and the process that runs there."""

    def __init__(self, platform, number):
        self.platform = platform
        self.number = number
        self.ip = f"10.0.0.{number + 10}"
        self.pod = f"{manifest.FOUNDER_NAME}-{number}" if number < FOUNDERS else f"i{number}"
        self.name = f"{self.pod}.{SERVICE_NAME}"
        self.address = f"tls://{self.ip if platform.leaves and number >= FOUNDERS else self.name}:7400"
        self.directory = platform.directory / f"data{number}"
        self.log = platform.directory / f"instance{number}.log"
        self.process = None
        self.is_stopping = False
        self.host = SwitchedHost(self.ip, platform)
        self.sending = platform.enter_context(ExitStack())  # It must end before the host.

    def start(self):
        is_founder = self.number < FOUNDERS
        if self.platform.leaves:
            self.spawn(manifest.command(manifest.FOUNDERS_TEXT if is_founder else manifest.TEXT, {
                "$(POD)": self.pod, "$(POD_IP)": self.ip, "example_service": self.platform.program,
                "/var/lib/service/data": self.directory,
                "/etc/peerq/cluster.pem": self.platform.credentials}))
        else:
            peers = [one.address for one in self.platform.instances[:FOUNDERS]] if is_founder else [SERVICE]
            self.spawn([self.platform.program, "8080", self.directory, self.platform.credentials,
                        self.address, *peers])

    def spawn(self, command):
        with self.host.entered():
            self.process = self.platform.spawn(command, self.log.stem)
        self.is_stopping = False
        self.platform.publish_names()

    def request(self, *arguments):
        with self.host.entered():
            return status_of("127.0.0.1:8080", *arguments)

    def is_ready(self):
        assert self.process.is_running(), f"instance {self.number} has exited; see {self.log}"
        return (self.request("GET", manifest.READINESS_PATH) == 200
                and self.request("POST", "/jobs", "probe") == 202)

    def await_ready(self):
        wait_until(self.is_ready, f"instance {self.number} to be ready")
        self.acknowledged_at = time.monotonic()
        self.sending.enter_context(repeating(self.send_job, pause=0.05))

    def send_job(self):
        job = f"job {next(self.platform.job_numbers)}"
        is_stored = self.request("POST", "/jobs", job) == 202
        self.platform.pauses.append(time.monotonic() - self.acknowledged_at)
        if is_stored:
            self.acknowledged_at = time.monotonic()
            self.platform.acknowledged.add(job)

    def stop_sending(self):
        self.is_stopping = True
        self.sending.close()

    def await_exit(self, status=0):
        assert self.process.wait(LEAVE_SECONDS) == status, f"an instance has failed; see {self.log}"
        self.process = None
        self.platform.publish_names()


class Platform(Rig):
    """With `leaves`, the instances follow the manual's recipe at SIGTERM. Otherwise they only close.

    Create it in a process of its own, which it moves to new network and mount namespaces.
    """

    def __init__(self, tool, program, directory, leaves, random):
        super().__init__(tool, directory)
        self.program = program
        self.leaves = leaves
        self.random = random
        self.credentials = directory / "cluster.pem"
        self.instances = []
        self.job_numbers = itertools.count()
        self.acknowledged = set()
        self.pauses = [0]
        check_call(libc.unshare(CLONE_NEWNET | CLONE_NEWNS), "create namespaces")
        self.names = self.enter_context(open(directory / "hosts", "wb", buffering=0))
        run(["mount", "--make-rprivate", "/"])
        run(["mount", "--bind", directory / "hosts", "/etc/hosts"])
        add_switch("10.0.0.1")

    def running(self):
        return [instance for instance in self.instances if instance.process is not None]

    def publish_names(self):
        """The file keeps its size, so that no reader finds it empty."""
        lines = [f"{instance.ip} {instance.name}" for instance in self.instances]
        lines += [f"{instance.ip} {SERVICE_NAME}" for instance in self.running()
                  if manifest.PUBLISHES_UNREADY or not instance.is_stopping]
        self.names.seek(0)
        self.names.write("\n".join(lines).ljust(8191, "\n").encode())

    def login(self, address):
        return ["--server", address, "--credentials-file", self.credentials]

    def run_tool(self, *arguments, lines=()):
        """Some commands move hundreds of megabytes."""
        return self.tool(*self.login(self.running()[-1].address), *arguments, input="\n".join(lines),
                         timeout=LEAVE_SECONDS)

    def found(self):
        """Starts the initial members, and stores messages that nobody receives until `check`."""
        self.tool("cluster", "credentials", self.credentials)
        founders = self.add(FOUNDERS)
        self.run_tool("queue", "create", "backlog")
        self.run_tool("send", "backlog", lines=BACKLOG)
        return founders

    def add_hosts(self, count):
        self.instances += [Instance(self, len(self.instances) + offset) for offset in range(count)]
        return self.instances[-count:]

    def add(self, count=1):
        """Starts instances with new names and empty disks, and waits until they are ready."""
        added = self.add_hosts(count)
        self.start(added)
        return added

    def start(self, instances):
        for instance in instances:
            instance.start()
        for instance in instances:
            instance.await_ready()

    def stop(self, instances):
        """Sends SIGTERM to all at once, and waits until they have exited."""
        self.terminate(instances)
        for instance in instances:
            instance.await_exit()

    def terminate(self, instances):
        for instance in instances:
            instance.stop_sending()
        for instance in instances:
            instance.process.signal()

    def kill(self, instance, loses_machine=False):
        instance.stop_sending()
        if loses_machine:
            configure(f"link set {instance.host.port} down\n")
        instance.process.kill()
        instance.await_exit(-signal.SIGKILL)

    def members(self):
        """The rows of `cluster status`, by instance. Its exit status is 3 while a shard has no leader."""
        login = self.login(self.running()[-1].address)
        done = run([self.tool_path, *login, "cluster", "status", "--json"], None)
        assert done.returncode in (0, 3), done.stderr
        rows = {row["address"]: row for row in json_lines(done.stdout)}
        return {instance: rows[instance.address] for instance in self.instances if instance.address in rows}

    def leader(self):
        return next(instance for instance, row in self.members().items() if row["role"] == "leader")

    def working_voters(self):
        return [instance for instance, row in self.members().items()
                if row["role"] in ("leader", "voter") and row["reachable"]]

    def receive_all(self, queue, count):
        return self.run_tool("receive", queue, "--count", str(count + 1), "--wait", "2s").splitlines()

    def check(self):
        """Nothing is lost, and no sends have paused for long. Returns the figures of the run."""
        def is_all_processed():
            lines = set().union(*(instance.log.read_text().splitlines() for instance in self.instances))
            return all(f'processed "{job}"' in lines for job in self.acknowledged)

        for instance in self.running():
            instance.stop_sending()
        wait_until(is_all_processed, "the acknowledged jobs to be processed")
        assert sorted(self.receive_all("backlog", len(BACKLOG))) == sorted(BACKLOG), "the backlog has changed"
        assert max(self.pauses) <= PAUSE_LIMIT, f"sends have paused for {max(self.pauses):.1f} s"
        return {"instances": len(self.instances), "jobs": len(self.acknowledged),
                "longest_pause": max(self.pauses)}
