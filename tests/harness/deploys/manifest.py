"""What examples/service.yaml and examples/service_founders.yaml tell a platform."""

import re
from pathlib import Path

EXAMPLES = Path(__file__).resolve().parents[3] / "examples"
TEXT = (EXAMPLES / "service.yaml").read_text(encoding="utf-8")
FOUNDERS_TEXT = (EXAMPLES / "service_founders.yaml").read_text(encoding="utf-8")


def find(pattern: str, text: str = TEXT) -> str:
    found = re.search(pattern, text, re.M)
    assert found, f"the example has no match for {pattern}"
    return found[1]


SERVICE_NAME = find(r"^kind: Service\nmetadata: {name: (\S+)}") + ".default.svc.cluster.local"
FOUNDER_NAME = find(r"^kind: StatefulSet\nmetadata: {name: (\S+)}", FOUNDERS_TEXT)
PUBLISHES_UNREADY = re.search(r"^  publishNotReadyAddresses: true", TEXT, re.M) is not None
GRACE_SECONDS = min(int(find(r"^ +terminationGracePeriodSeconds: (\d+)", text))
                    for text in (TEXT, FOUNDERS_TEXT))
LIVENESS_PATH = find(r"livenessProbe:\n.*http://127.0.0.1:8080(/\w+)")
READINESS_PATH = find(r"readinessProbe:\n.*http://127.0.0.1:8080(/\w+)")


def command(text: str, replacements: dict[str, object]) -> list[str]:
    """The container's command in this manifest, with the pod's variables and the test's files."""
    words = re.findall(r'^ +- "?([^"\s]+)', find(r"^ +command:\n((?: +- .*\n)+)", text), re.M)
    pattern = "|".join(map(re.escape, replacements))
    return [re.sub(pattern, lambda theirs: str(replacements[theirs[0]]), word) for word in words]


def longest_stop_seconds() -> int:
    """The sum of the recipe's timeouts."""
    source = "".join((EXAMPLES / "service" / name).read_text(encoding="utf-8")
                     for name in ("service.cpp", "run_and_leave.hpp"))
    seconds = re.findall(r"(?:expires_after|leave_cluster|sleep_for|worker.stop)\((\d+)s\)", source)
    return 3600 * int(find(r"deadline = .* \+ (\d+)h;", source)) + sum(map(int, seconds))
