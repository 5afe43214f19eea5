"""Lets Kubernetes' API server validate every manifest strictly. Usage: api_server.py DIRECTORY

DIRECTORY has the programs etcd, kube-apiserver and kubectl. The servers listen only on loopback.
"""

import secrets
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "harness"))

from manifests import find_manifests  # noqa: E402
from rig import Rig, free_ports, run, wait_until  # noqa: E402

# The first is deep in a pod's template, and the second is a value that only the server checks.
MISTAKES = [("failureThreshold:", "failureTreshold:", "unknown field"),
            ("weight: 100", "weight: 101", "must be in the range 1-100")]


def start_api_server(rig: Rig, programs: Path) -> list[object]:
    """Returns the command of a kubectl that uses this server, whatever the user's configuration says."""
    store, store_peers, port = free_ports(3)
    etcd = f"http://127.0.0.1:{store}"
    rig.spawn([programs / "etcd", "--data-dir=etcd", f"--listen-client-urls={etcd}",
               f"--advertise-client-urls={etcd}", f"--listen-peer-urls=http://127.0.0.1:{store_peers}"],
              "etcd")
    token = secrets.token_hex()
    rig.write("tokens.csv", f"{token},tester,1,system:masters\n")
    rig.write("kubeconfig")
    rig.certify("server")
    server = rig.spawn([programs / "kube-apiserver", f"--etcd-servers={etcd}", "--bind-address=127.0.0.1",
                        f"--secure-port={port}", "--advertise-address=127.0.0.1",
                        "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
                        "--tls-cert-file=server.crt", "--tls-private-key-file=server.key",
                        "--token-auth-file=tokens.csv", "--authorization-mode=RBAC",
                        "--service-account-issuer=https://127.0.0.1", "--service-account-key-file=server.crt",
                        "--service-account-signing-key-file=server.key"], "kube-apiserver")
    kubectl = [programs / "kubectl", f"--kubeconfig={rig.directory}/kubeconfig", f"--token={token}",
               f"--cache-dir={rig.directory}/cache", f"--server=https://127.0.0.1:{port}",
               f"--certificate-authority={rig.directory}/server.crt"]

    def is_ready() -> bool:
        assert server.is_running(), "the API server has exited"
        return run([*kubectl, "get", "--raw=/api/v1/namespaces/default"], None).returncode == 0

    wait_until(is_ready, "the API server to be ready")
    return kubectl


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    programs = Path(sys.argv[1]).absolute()
    manifests = find_manifests()
    assert manifests, "no manifest was found"
    with Rig(programs / "kubectl") as rig:
        kubectl = start_api_server(rig, programs)
        print(run([*kubectl, "version"]).stdout, end="")
        apply = [*kubectl, "apply", "--validate=strict", "--dry-run=server", "--warnings-as-errors", "-f-"]
        for place, text in manifests.items():
            print(f"{place}\n{run(apply, input=text).stdout}", end="")
            for right, wrong, reason in MISTAKES:
                refusal = run(apply, 1, input=text.replace(right, wrong)).stderr
                assert reason in refusal, f"{place} with {wrong!r} was refused for another reason: {refusal}"
                print(f"refused with {wrong!r}: {reason}")


if __name__ == "__main__":
    main()
