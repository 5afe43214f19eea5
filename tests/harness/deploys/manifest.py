"""What examples/service.yaml tells a platform."""

import re
import shlex
from pathlib import Path

EXAMPLES = Path(__file__).resolve().parents[3] / "examples"
TEXT = (EXAMPLES / "service.yaml").read_text(encoding="utf-8")


def find(pattern: str, text: str = TEXT) -> str:
    found = re.search(pattern, text, re.M)
    assert found, f"the example has no match for {pattern}"
    return found[1]


SERVICE_NAME = find(r"^kind: Service\nmetadata: {name: (\S+)}") + ".default.svc"
PUBLISHES_UNREADY = re.search(r"^  publishNotReadyAddresses: true", TEXT, re.M) is not None
GRACE_SECONDS = int(find(r"^ +terminationGracePeriodSeconds: (\d+)"))
READINESS_PATH = find(r"readinessProbe:\n.*http://127.0.0.1:8080(/\w+)")


def command(program: str, pod_ip: str, directory: Path, credentials: Path) -> list[str]:
    """The container's command, with the test's files in place of the image's."""
    script = " ".join(find(r"- bash\n +- -c\n +- >-\n((?: {14}.*\n)+)").split())
    for theirs, ours in (("example_service", program), ("/var/lib/service/data", directory),
                         ("/etc/peerq/cluster.pem", credentials)):
        script = script.replace(f" {theirs} ", f" {shlex.quote(str(ours))} ")
    return ["env", f"POD_IP={pod_ip}", "bash", "-c", script]


def longest_stop_seconds() -> int:
    """The sum of the recipe's timeouts."""
    source = (EXAMPLES / "service.cpp").read_text(encoding="utf-8")
    seconds = re.findall(r"(?:expires_after|leave_cluster|sleep_for|worker.stop)\((\d+)s\)", source)
    return 3600 * int(find(r"deadline = .* \+ (\d+)h;", source)) + sum(map(int, seconds))
