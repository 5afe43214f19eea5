"""A platform that runs the instances of examples/service.cpp, each on a host of its own.

It knows only what Kubernetes would: whether an instance is ready, and whether it has exited. The name of the
service has one record for each running instance. Every ready instance gets numbered jobs over HTTP. Instances
that join and leave run as examples/service.yaml says.
"""

import http.client
import itertools
import json
import signal
import subprocess
import threading
import time
from contextlib import ExitStack

from deploys import manifest
from slow_link.network import CLONE_NEWNET, Namespace, check_call, libc
from waiting import LIMIT_SECONDS, wait_until

CLONE_NEWNS = 0x00020000
SERVICE_NAME = manifest.SERVICE_NAME
SERVICE = f"tls://{SERVICE_NAME}:7400"
FOUNDERS = 3
BACKLOG = [f"waiting {number}" for number in range(1000)]
PAUSE_LIMIT = 3  # seconds


def ip(script):
    subprocess.run(["ip", "-batch", "-"], input=script, text=True, check=True)


class Instance:
    """One host, its data directory, and the process that runs there."""

    def __init__(self, platform, number):
        self.platform = platform
        self.number = number
        self.ip = f"10.0.0.{number + 10}"
        self.follows_manifest = platform.leaves and number >= FOUNDERS
        host = self.ip.replace(".", "-") if self.follows_manifest else f"i{number}"
        self.name = f"{host}.{SERVICE_NAME}"
        self.address = f"tls://{self.name}:7400"
        self.directory = platform.directory / f"data{number}"
        self.log = platform.directory / f"instance{number}.log"
        self.process = None
        self.sender = None
        self.is_stopping = threading.Event()
        self.host = Namespace(platform)
        ip(f"link add port{number} master switch up type veth peer name eth0 netns {self.host.path()}\n")
        with self.host.entered():
            ip(f"link set lo up\nlink set eth0 up\naddress add {self.ip}/24 dev eth0\n")

    def start(self):
        is_founder = self.number < FOUNDERS
        peers = [f"tls://i{number}.{SERVICE_NAME}:7400" for number in range(FOUNDERS)]
        command = [self.platform.program, *["--leave"] * self.platform.leaves, "8080", self.directory,
                   self.platform.credentials, self.address, *(peers if is_founder else [SERVICE])]
        if self.follows_manifest:
            command = manifest.command(self.platform.program, self.ip, self.directory,
                                       self.platform.credentials)
        with self.host.entered(), open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        self.is_stopping.clear()
        self.platform.publish_names()

    def request(self, method, path, body=None):
        """Returns the status, or None if the instance does not answer."""
        connection = http.client.HTTPConnection("127.0.0.1", 8080, timeout=10)
        try:
            with self.host.entered():
                connection.connect()
            connection.request(method, path, body)
            return connection.getresponse().status
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def is_ready(self):
        assert self.process.poll() is None, f"instance {self.number} has exited; see {self.log}"
        return (self.request("GET", manifest.READINESS_PATH) == 200
                and self.request("POST", "/jobs", "probe") == 202)

    def await_ready(self):
        wait_until(self.is_ready, f"instance {self.number} to be ready")
        self.sender = threading.Thread(target=self.send_jobs, daemon=True)
        self.sender.start()

    def send_jobs(self):
        acknowledged_at = time.monotonic()
        while not self.is_stopping.wait(0.05):
            job = f"job {next(self.platform.job_numbers)}"
            is_stored = self.request("POST", "/jobs", job) == 202
            self.platform.pauses.append(time.monotonic() - acknowledged_at)
            if is_stored:
                acknowledged_at = time.monotonic()
                self.platform.acknowledged.add(job)

    def stop_sending(self):
        self.is_stopping.set()
        if self.sender is not None:
            self.sender.join()
        self.sender = None

    def await_exit(self, status=0):
        exit_status = self.process.wait(LIMIT_SECONDS)
        assert exit_status == status, f"instance {self.number} has failed; see {self.log}"
        self.process = None
        self.platform.publish_names()


class Platform(ExitStack):
    """With `leaves`, the instances follow the guide's recipe at SIGTERM. Otherwise they only close.

    Create it in a process of its own, which it moves to new network and mount namespaces.
    """

    def __init__(self, programs, directory, leaves, random):
        super().__init__()
        self.tool, self.program = programs
        self.directory = directory
        self.leaves = leaves
        self.random = random
        self.credentials = directory / "cluster.pem"
        self.instances = []
        self.job_numbers = itertools.count()
        self.acknowledged = set()
        self.pauses = [0]
        directory.mkdir(parents=True)
        check_call(libc.unshare(CLONE_NEWNET | CLONE_NEWNS), "create namespaces")
        self.names = self.enter_context(open(directory / "hosts", "wb", buffering=0))
        subprocess.run(["mount", "--make-rprivate", "/"], check=True)
        subprocess.run(["mount", "--bind", directory / "hosts", "/etc/hosts"], check=True)
        ip("link set lo up\nlink add switch up type bridge\naddress add 10.0.0.1/24 dev switch\n")
        self.callback(self.kill_all)

    def running(self):
        return [instance for instance in self.instances if instance.process is not None]

    def publish_names(self):
        """The file keeps its size, so that no reader finds it empty."""
        lines = [f"{instance.ip} {instance.name}" for instance in self.instances]
        lines += [f"{instance.ip} {SERVICE_NAME}" for instance in self.running()
                  if manifest.PUBLISHES_UNREADY or not instance.is_stopping.is_set()]
        self.names.seek(0)
        self.names.write("\n".join(lines).ljust(4095, "\n").encode())

    def run_tool(self, *arguments, lines=None):
        tool = [self.tool, "--server", self.running()[-1].address, "--credentials-file", self.credentials]
        return subprocess.run([*tool, *arguments], input=lines and "\n".join(lines), stdout=subprocess.PIPE,
                              text=True, check=True, timeout=LIMIT_SECONDS).stdout

    def found(self):
        """Starts the initial members, and stores messages that nobody receives until `check`."""
        subprocess.run([self.tool, "cluster", "credentials", self.credentials, f"*.{SERVICE_NAME}"],
                       capture_output=True, check=True)
        founders = self.add(FOUNDERS)
        self.run_tool("queue", "create", "backlog")
        self.run_tool("send", "backlog", lines=BACKLOG)
        return founders

    def add(self, count=1):
        """Starts instances with new names and empty disks, and waits until they are ready."""
        added = [Instance(self, len(self.instances) + offset) for offset in range(count)]
        self.instances += added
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
            instance.is_stopping.set()
        for instance in instances:
            instance.stop_sending()
        for instance in instances:
            instance.process.terminate()

    def kill(self, instance, loses_machine=False):
        instance.stop_sending()
        if loses_machine:
            ip(f"link set port{instance.number} down\n")
        instance.process.kill()
        instance.await_exit(-signal.SIGKILL)

    def kill_all(self):
        for instance in self.running():
            instance.is_stopping.set()
            instance.process.kill()
            instance.process.wait()
            instance.stop_sending()

    def members(self):
        """The rows of `cluster status`, by instance. Its exit status is 3 while a shard has no leader."""
        try:
            output = self.run_tool("cluster", "status", "--json")
        except subprocess.CalledProcessError as failure:
            if failure.returncode != 3:
                raise
            output = failure.stdout
        status = map(json.loads, output.splitlines())
        rows = {row["address"]: row for row in status}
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
