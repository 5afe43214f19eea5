"""./run release-check: its driver on a small project with steps of its own, and the real list of steps."""

import os
import re
import shutil
import signal
import sys
import tempfile
import unittest
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tools/dev"))
sys.path.append(str(ROOT / "tests/harness"))
import release_check  # noqa: E402
from rig import Process, run, wait_until  # noqa: E402

PASSES = "echo run >>build/runs; echo soak: runs 5 violations 0 seed $seed seconds 1"
# Leaves a process in a session of its own, which ignores signals and holds a lock while it lives.
HANGS = "trap '' INT TERM; setsid flock build/held sh -c 'touch build/started; sleep 200' & wait"


class Driver(unittest.TestCase):
    def setUp(self):
        self.outside = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.outside)
        self.root = self.outside / "project"
        shutil.copytree(ROOT / "tools/dev", self.root / "tools/dev")
        shutil.copy(ROOT / "run", self.root)
        (self.root / "tools/dev/packages.txt").write_text("")
        (self.root / ".gitignore").write_text("/build/\n")
        self.environment = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
        self.git("init", "-q")

    def git(self, *arguments):
        run(["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *arguments],
            cwd=self.root, env=self.environment)

    def commit(self):
        self.git("add", ".")
        self.git("commit", "-q", "--allow-empty", "-m", "change")

    def steps(self, columns="2 | 0 |", file="release_steps.txt", **commands):
        lines = (f"{name} | 10 | {columns} | {command}\n" for name, command in commands.items())
        (self.root / "tools/dev" / file).write_text("".join(lines))
        self.commit()

    def check(self, status, *arguments):
        """Runs the command, and returns the results of its table. self.rows has the other columns."""
        done = run([self.root / "run", "release-check", *arguments], status, env=self.environment)
        self.output, self.errors = done.stdout, done.stderr
        self.rows = [re.split("  +", line) for line in self.output.splitlines()[1:-1]]
        return [row[1] for row in self.rows]

    def runs(self):
        return (self.root / "build/runs").read_text().count("run")

    def test_it_resumes_and_a_step_that_did_not_run_is_a_failure(self):
        self.steps(a=PASSES, b=PASSES, c=PASSES)
        self.assertEqual(self.check(0, "--only", "b"), ["NOT RUN", "passed", "NOT RUN"])
        self.check(1, "--table")
        self.assertIn("passed 1 kept 0 failed 2", self.output)
        self.assertEqual(self.check(0), ["passed"] * 3)
        self.assertEqual(self.runs(), 3)
        self.assertEqual(self.rows[0][5], "runs 5 violations 0")
        self.assertGreater(len({row[3] for row in self.rows}), 1, "the seeds are not fresh")
        self.check(0, "--only", "a", "--seed", "7")
        self.assertEqual((self.rows[0][3], self.runs()), ("7", 4))

    def test_doing_less_than_was_asked_is_a_failure(self):
        tree = self.root / "build/tree"
        tree.mkdir(parents=True)
        (tree / "CTestTestfile.cmake").write_text(
            "add_test(good true)\nadd_test(bad false)\nadd_test(skips false)\n"
            "set_tests_properties(skips PROPERTIES SKIP_RETURN_CODE 1)\n")
        names = ("skips", "bad", "none", "good")
        self.steps(status="false; echo a: runs 1", silent="true", own_seed=": $seed; echo a: runs 1 seed 1",
                   **{name: f"count_tests tree -R {name}; report_tests" for name in names})
        self.assertEqual(self.check(1), ["FAILED"] * 3 + ["SKIPPED TESTS", "FAILED", "FAILED", "passed"])

    def test_a_failed_step_keeps_its_seed_and_is_not_forgotten(self):
        self.steps(a=f"test -e build/fixed; {PASSES}")
        self.check(1)
        seed = self.rows[0][3]
        self.check(1, "--keep", "a")
        self.assertIn("a has not passed", self.errors)
        (self.root / "build/fixed").touch()
        self.check(0)
        self.assertEqual(self.rows[0][3], seed)
        self.assertIn("earlier failures: 1", self.output)

    def test_a_result_of_another_commit_counts_only_if_it_is_kept(self):
        self.steps(a=PASSES, b=PASSES)
        self.check(0)
        first = self.rows[0][2]
        self.commit()
        self.assertEqual(self.check(0, "--keep", "a"), ["kept", "OUTDATED"])
        self.assertEqual(self.check(0), ["kept", "passed"])
        self.assertEqual((self.rows[0][2], self.runs()), (first, 3))
        self.commit()
        self.assertEqual(self.check(1, "--table"), ["OUTDATED"] * 2)
        self.check(0, "--keep", "all")
        self.assertEqual(self.check(0, "--only", "a"), ["passed", "kept"])

    def test_uncommitted_changes_do_not_count(self):
        self.steps(during=f"touch new; {PASSES}", before=f"rm new; {PASSES}")
        self.assertEqual(self.check(1), ["DIRTY"] * 2)

    def test_results_outlive_the_build_directory(self):
        self.steps(a=PASSES, b=PASSES)
        results = self.outside / "my results"
        self.check(0, "--results", results)
        shutil.rmtree(self.root / "build")
        (results / "b.json").write_text("{")
        self.assertEqual(self.check(1, "--results", results, "--table"), ["passed", "UNREADABLE"])

    def test_the_short_check_has_its_own_steps_and_results(self):
        self.steps(a=PASSES, b=PASSES)
        self.steps(file="release_steps_short.txt", a=PASSES, c=PASSES)
        for place in ([], ["--results", self.outside / "results"]):
            self.assertEqual(self.check(0, "--only", "c", "--short", *place), ["NOT RUN", "passed"])
            self.assertEqual(self.check(0, "--short", *place), ["passed"] * 2)
            self.assertRegex(self.output, r"release-check --short: commit \w+ passed 2 kept 0 failed 0")
            self.assertEqual(self.check(1, "--table", *place), ["NOT RUN"] * 2)
        self.check(2, "--short", "--only", "b")

    def test_two_steps_of_one_core_run_together(self):
        os.mkfifo(self.outside / "pipe")
        self.steps("1 | 0 |", a="cat ../pipe", b="echo a: runs 1 | tee ../pipe")
        self.assertEqual(self.check(0, "--limit", "1"), ["passed"] * 2)

    def test_no_process_outlives_a_signal(self):
        self.steps(a=HANGS, b=PASSES)
        self.steps(file="release_steps_short.txt", a=PASSES)
        started = self.root / "build/started"
        for number in (signal.SIGINT, signal.SIGKILL):
            process = Process([self.root / "run", "release-check"], self.outside / "log",
                              env=self.environment)
            self.addCleanup(process.kill)
            wait_until(lambda: started.exists() or not process.is_running(), "the step")
            started.unlink()
            for arguments in ([], ["--short"]):
                self.check(1, *arguments)
                self.assertIn("another release check", self.errors)
            process.signal(number)
            process.wait()
            run(["flock", self.root / "build/held", "true"])
            self.assertEqual(self.check(1, "--table"), ["INTERRUPTED", "NOT RUN"])

    def test_each_step_has_a_time_limit(self):
        self.steps(a=HANGS, b=HANGS)
        self.assertEqual(self.check(1, "--limit", "0.002"), ["TIMED OUT"] * 2)

    def test_it_names_all_that_is_missing_before_any_step(self):
        self.steps("2 | 999999999 | history", a=PASSES)
        self.check(1)
        self.assertRegex(self.errors, "1000000000 GiB of free space.*\n.*use a full clone")
        self.assertFalse((self.root / "build/runs").exists())

    def test_usage(self):
        self.steps(a=PASSES, b=PASSES)
        self.check(0, "--list")
        self.assertIn("2 steps, about 20 minutes", self.output)
        for arguments in (["--only", "a,c"], ["--seed", "1"], ["--limit", "0"]):
            self.check(2, *arguments)


class Steps(unittest.TestCase):
    steps = release_check.read_steps(is_short=False)
    short_steps = release_check.read_steps(is_short=True)
    commands = "\n".join(step.command for step in steps)
    short_commands = "\n".join(step.command for step in short_steps)

    def test_each_soak_program_has_a_step_and_a_size(self):
        folder = ROOT / "tests/properties/soak"
        programs = {path.stem for path in folder.iterdir() if path.suffix in ("", ".cpp", ".py")} | {"fuzz"}
        self.assertEqual(set(re.findall(r"^soak (\w+)", self.commands, re.M)), programs)
        sized = re.findall(r"^(\w+) *\|[^|]*\| --", (folder / "programs.txt").read_text(), re.M)
        self.assertEqual(set(sized), programs)
        seeded = set(re.findall(r"^soak (\w+).* --seed \$seed", self.commands, re.M))
        self.assertEqual(programs - seeded, {"transfer"}, "only transfer makes no random choice")

    def test_only_the_quick_soaks_have_fixed_seeds(self):
        table = (ROOT / "tests/properties/soak/programs.txt").read_text()
        for name, longer, quick in re.findall(r"^(\w+) *\|(.*)\|(.*)", table, re.M):
            self.assertNotIn("--seed ", longer, name)
            self.assertEqual("--seed " in quick, quick != "", name)

    def test_the_short_check_runs_each_soak_on_the_bundled_libraries_with_a_fresh_seed(self):
        programs = set(re.findall(r"^soak (\w+)", self.commands, re.M)) - {"fuzz"}
        runs = re.findall(r"^(.*)\bsoak (\w+)(.*)", self.short_commands, re.M)
        self.assertEqual({name for _, name, _ in runs}, programs)
        for before, name, options in runs:
            self.assertEqual(before, "with_bundled; ")
            self.assertEqual("--seed $seed" in options, name != "transfer")

    @staticmethod
    def registered(*selection):
        # From another directory, because ctest would overwrite the log of the run that this test is in.
        with tempfile.TemporaryDirectory() as directory:
            tree = os.environ["PEERQ_TEST_BUILD_DIR"]
            Path(directory, "CTestTestfile.cmake").write_text(f'subdirs("{tree}")\n')
            listing = run(["ctest", "-N", *selection], cwd=directory).stdout
        return re.findall(r"^ *Test +#\d+: (.*)", listing, re.M)

    def test_no_test_is_registered_twice(self):
        counts = Counter(self.registered())
        self.assertEqual([name for name, count in counts.items() if count > 1], [])
        self.assertTrue(counts)

    def test_each_matrix_test_is_in_one_step(self):
        names = self.registered("-L", "matrix")
        expressions = re.findall(r"\bmatrix '([^']*)'", self.commands)
        for name in names:
            self.assertEqual(sum(bool(re.search(one, name)) for one in expressions), 1, name)
        for one in re.findall(r"\bmatrix '([^']*)'", self.short_commands):
            self.assertTrue(any(re.search(one, name) for name in names), one)
        self.assertTrue(names)

    def test_the_parts_of_each_sanitizer_add_up(self):
        for preset in ("asan_full", "tsan_full"):
            parts = re.findall(rf"^sanitized {preset} (\S+)", self.commands, re.M)
            self.assertTrue(parts)
            self.assertEqual(parts, [f"{index + 1}/{len(parts)}" for index in range(len(parts))])

    def test_each_need_is_known(self):
        groups = re.findall(r"^\w+", (ROOT / "tools/dev/packages.txt").read_text(), re.M)
        others = re.findall(r"^    (\w+)\)", Path(release_check.STEP_SCRIPT).read_text(), re.M)
        needs = {need for step in self.steps + self.short_steps for need in step.needs}
        self.assertEqual(needs - {*groups, *others}, set())


if __name__ == "__main__":
    unittest.main()
