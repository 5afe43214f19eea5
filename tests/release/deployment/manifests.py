"""Checks what every Kubernetes manifest of the examples and the manual must have. Usage: manifests.py"""

import re
import unittest
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parents[3]
CLUSTER_DOMAIN = ".cluster.local"
# The sources that set `max_disk_bytes` for the images that have no such option.
PROGRAMS = {"instance": "docs/manual/guide/service.md", "service": "examples/service/service.cpp"}


def find_manifests():
    """Returns the text of each manifest by its place: a file, or a page and a line."""
    found = {str(file.relative_to(ROOT)): file.read_text(encoding="utf-8")
             for file in (ROOT / "examples").rglob("*.y*ml")}
    for page in [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")]:
        text = page.read_text(encoding="utf-8")
        for block in re.finditer(r"^```ya?ml\n(.*?)^```", text, re.M | re.S):
            line = text.count("\n", 0, block.start()) + 1
            found[f"{page.relative_to(ROOT)}:{line}"] = block[1]
    return {place: text for place, text in sorted(found.items()) if re.search("^apiVersion:", text, re.M)}


def gibibytes(text):
    return int(re.fullmatch(r"(\d+)GiB?", text)[1])


class Workload:
    """A StatefulSet or a Deployment of peers."""

    def __init__(self, place, document):
        self.place = place
        self.kind = document["kind"]
        self.name = document["metadata"]["name"]
        self.spec = document["spec"]
        self.pod = self.spec["template"]["spec"]
        (self.container,) = self.pod["containers"]
        self.words = self.container.get("command", []) + self.container.get("args", [])
        self.environment = {each["name"]: each.get("value") or each["valueFrom"]["fieldRef"]["fieldPath"]
                            for each in self.container["env"]}
        self.own_host, *self.peer_hosts = re.findall(r"tls://(\S+):\d+", " ".join(self.words))
        self.has_lasting_disks = "volumeClaimTemplates" in self.spec

    def has_labels(self, labels):
        return labels.items() <= self.spec["template"]["metadata"]["labels"].items()

    def max_disk_gibibytes(self):
        if source := PROGRAMS.get(self.container["image"]):
            text = (ROOT / source).read_text(encoding="utf-8")
            sizes = re.findall(r"\.max_disk_bytes = (\d+)ULL << 30", text)
            return int(sizes[0]) if sizes else None
        sizes = [word.removeprefix("--max-disk=") for word in self.words if word.startswith("--max-disk=")]
        return gibibytes(sizes[0]) if sizes else None

    def volume_gibibytes(self):
        if self.has_lasting_disks:
            (claim,) = self.spec["volumeClaimTemplates"]
            return gibibytes(claim["spec"]["resources"]["requests"]["storage"])
        return gibibytes(self.container["resources"]["requests"]["ephemeral-storage"])


class Manifests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.documents = [(place, document) for place, text in find_manifests().items()
                         for document in yaml.safe_load_all(text)]
        cls.workloads = [Workload(place, document) for place, document in cls.documents
                         if document["kind"] not in ("Service", "PodDisruptionBudget")]

    def specs_of(self, kind):
        return [document["spec"] for _, document in self.documents if document["kind"] == kind]

    def check_each(self, check):
        for workload in self.workloads:
            with self.subTest(workload.place):
                check(workload)

    def test_each_way_to_deploy_has_its_manifest(self):
        self.assertLessEqual({("StatefulSet", "peerq"), ("StatefulSet", "instance"),
                              ("StatefulSet", "founder"), ("Deployment", "service")},
                             {(workload.kind, workload.name) for workload in self.workloads})

    def test_one_disruption_budget_allows_one_eviction(self):
        """Kubernetes refuses to evict a pod that has two budgets."""
        def check(workload):
            budgets = [budget for budget in self.specs_of("PodDisruptionBudget")
                       if workload.has_labels(budget["selector"]["matchLabels"])]
            self.assertEqual([budget["maxUnavailable"] for budget in budgets], [1])

        self.check_each(check)

    def test_pods_prefer_different_machines(self):
        """A required rule would leave no place for the additional pod of a rolling update."""
        def check(workload):
            self.assertIn("affinity", workload.pod)
            rules = workload.pod["affinity"]["podAntiAffinity"]
            self.assertEqual(list(rules), ["preferredDuringSchedulingIgnoredDuringExecution"])
            (term,) = (rule["podAffinityTerm"] for each in rules.values() for rule in each)
            self.assertEqual(term["topologyKey"], "kubernetes.io/hostname")
            self.assertTrue(workload.has_labels(term["labelSelector"]["matchLabels"]))

        self.check_each(check)

    def test_only_a_minute_without_health_restarts_a_pod(self):
        def check(workload):
            self.assertIn("/readyz", str(workload.container.get("readinessProbe")))
            probe = workload.container.get("livenessProbe")
            self.assertIn("/healthz", str(probe))
            self.assertGreaterEqual(probe.get("periodSeconds", 10) * probe.get("failureThreshold", 3), 60)
            self.assertGreaterEqual(probe.get("timeoutSeconds", 1), 5)

        self.check_each(check)

    def test_the_data_stays_below_the_size_of_the_volume(self):
        def check(workload):
            self.assertIsNotNone(workload.max_disk_gibibytes())
            self.assertLess(workload.max_disk_gibibytes(), workload.volume_gibibytes())

        self.check_each(check)

    def test_no_limit_makes_the_kubelet_delete_the_data(self):
        def check(workload):
            self.assertNotIn("sizeLimit", str(workload.pod["volumes"]))
            self.assertNotIn("ephemeral-storage", workload.container.get("resources", {}).get("limits", {}))
            self.assertNotIn("persistentVolumeClaimRetentionPolicy", workload.spec)

        self.check_each(check)

    def test_unready_pods_start_together_and_find_each_other(self):
        def check(workload):
            (service,) = (each for each in self.specs_of("Service") if workload.has_labels(each["selector"]))
            self.assertEqual((service["clusterIP"], service["publishNotReadyAddresses"]), ("None", True))
            if workload.kind == "StatefulSet":
                self.assertEqual(workload.spec["podManagementPolicy"], "Parallel")
                pods = [f"{workload.name}-{number}" for number in range(workload.spec["replicas"])]
                self.assertEqual(workload.peer_hosts,
                                 [workload.own_host.replace("$(POD)", pod) for pod in pods])
                self.assertIn(f"$(POD).{workload.spec['serviceName']}.", workload.own_host)
            else:
                self.assertEqual(workload.own_host, "$(POD_IP)")
                self.assertEqual(workload.environment["POD_IP"], "status.podIP")

        self.check_each(check)

    def test_the_examples_ask_for_no_name_outside_the_cluster(self):
        """A resolver tries a name that does not exist as it is, and in each search domain."""
        def check(workload):
            if workload.place.startswith("examples/"):
                self.assertIn("LOCALDOMAIN", workload.environment)
                for name in workload.peer_hosts + workload.environment["LOCALDOMAIN"].split():
                    self.assertTrue(f".{name}".endswith(CLUSTER_DOMAIN), name)

        self.check_each(check)


if __name__ == "__main__":
    unittest.main()
