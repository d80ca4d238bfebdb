import shutil
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from harness import groups, markers, mirror, mixed, perftest, plan, redis, sqs, tables, tiered
from harness.cells import cell, number
from harness.commands import REPOSITORY
from harness.compare import comparison
from harness.pages import PAGE, README, write_pages
from harness.results import Results, Series, read_results

FIGURES = ("records_per_s", "server_cpu_s_per_gib", "p50_ms", "p99_ms", "published_per_s")
FIGURES += ("first_message_s", "resident_mib", "anonymous_mib", "ready_s", "cpu_percent")
FIGURES += tuple(figure for _, _, figure in tables.MAIN_USE)
LOG_LOADS = plan.ONE_NODE | plan.SUSTAINED | plan.MANY_PARTITIONS | plan.THREE_NODES | plan.THREE_NODES_MANY_PARTITIONS


def series(*values, failures=()):
    return Series([dict.fromkeys(FIGURES, value) for value in values], list(failures))


def full_results():
    """Every planned run has three rounds, and the descriptions have more words than real ones."""
    results = Results({"machine": "word " * 40, "versions": "word " * 20, "method": "word " * 45})
    planned = {load: systems for load, (_, _, systems) in LOG_LOADS.items()}
    planned[plan.QUEUE] = (plan.HIGHWATER, plan.NATS, plan.NATS_SYNCED, plan.RABBITMQ)
    planned[plan.MAIN_USE] = (plan.HIGHWATER, plan.KAFKA, plan.KAFKA_SYNCED)
    planned[plan.START] = (plan.HIGHWATER, plan.KAFKA, plan.NATS, plan.RABBITMQ)
    planned |= {load: (plan.WITHOUT_IDLE, plan.WITH_IDLE) for _, load, _ in tables.SCALE}
    results.loads = {load: {system: series(90, 100, 110) for system in systems} for load, systems in planned.items()}
    return results


class Cells(unittest.TestCase):
    def test_numbers_lose_their_noise(self):
        numbers = [number(value) for value in (217_349, 999_600, 22.46, 9.97, 5.66, 0.0312, 0)]
        self.assertEqual(numbers, ["217,000", "1,000,000", "22.5", "10", "5.7", "0.031", "0"])

    def test_a_cell_has_the_median_and_the_spread(self):
        self.assertEqual(cell(series(400, 100, 200), "p50_ms"), "200 ±75%")
        self.assertEqual(cell(series(400), "p50_ms"), "400")

    def test_a_figure_with_a_huge_spread_is_a_failed_measurement(self):
        self.assertEqual(cell(series(2, 5, 290), "p99_ms"), "failed: too unsteady")

    def test_failures_are_shown(self):
        self.assertEqual(cell(series(failures=["timeout"]), "p50_ms"), "failed")
        self.assertEqual(cell(series(100, 100, failures=["timeout"]), "p50_ms"), "100 ±0% (1 failed)")
        self.assertEqual(cell(series(), "p50_ms"), "-")


class Tables(unittest.TestCase):
    def test_a_loss_is_a_ratio_below_one(self):
        results = full_results()
        results.loads["produce-1000"][plan.HIGHWATER] = series(40, 40, 40)
        row = "| 1,000 partitions: records/s | 40.0 ±0% | 100 ±10% | 0.40 | - | 100 ±10% |"
        self.assertIn(row, tables.page_blocks(results)["sustained"])
        self.assertIn("1,000 partitions, records/s | 40.0 | 100 |", tables.readme_blocks(results)["headline"])

    def test_a_skipped_server_is_named_with_the_reason(self):
        results = full_results()
        results.skipped[plan.NATS] = "its installation failed"
        blocks = tables.page_blocks(results)
        self.assertIn("**SKIPPED:** NATS, because its installation failed.", blocks["setup"])
        self.assertIn("| publish | 100 ±10% | SKIPPED | SKIPPED | 100 ±10% |", blocks["queues"])

    def test_a_table_says_how_many_rounds_it_has(self):
        results = full_results()
        results.loads["latency"] = {plan.HIGHWATER: series(1, failures=["timeout"])}
        self.assertIn("| ms, 2 rounds |", tables.page_blocks(results)["latency"])
        results.loads["produce-1000"] = {plan.HIGHWATER: series(1)}
        self.assertIn("| long runs, 1 to 3 rounds |", tables.page_blocks(results)["sustained"])

    def test_every_planned_load_has_a_row(self):
        shown = {load for _, load, _ in tables.SUSTAINED + tables.THROUGHPUT + tables.LATENCY + tables.REPLICATED}
        self.assertEqual(shown, set(LOG_LOADS))

    def test_later_binaries_are_divided_by_the_first(self):
        keys = [f"{load}.{figure}" for load in ("produce", "consume", "queue") for figure in FIGURES]
        binaries = {"A": Series([dict.fromkeys(keys, 200)]), "B": Series([dict.fromkeys(keys, 100)]), "C": Series()}
        binaries["C"].failures.append("timeout")
        text = comparison(Results(loads={"compare": binaries}), list(binaries))
        self.assertIn("| queue, records/s | 200 | 100 | 0.50 | failed | - |", text)


class Pages(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch("harness.pages.log"))
        (self.root / PAGE).parent.mkdir()
        shutil.copy(REPOSITORY / PAGE, self.root / PAGE)
        (self.root / README).write_text("no markers\n")

    def test_the_filled_page_has_at_most_2500_words(self):
        write_pages(self.root, full_results())
        self.assertLessEqual(len((self.root / PAGE).read_text().split()), 2500)
        self.assertEqual((self.root / README).read_text(), "no markers\n")

    def test_each_benchmark_has_its_rows_and_its_place_on_the_page(self):
        about = dict.fromkeys(["Machine", "Versions", "Runs", "machine", "versions"], "some")
        page = (self.root / PAGE).read_text()
        for benchmark in (groups, mirror, perftest, redis, sqs, tiered):
            with self.subTest(benchmark.__name__):
                self.assertNotEqual(markers.replace_blocks(page, benchmark.report(Results(about=about)).blocks), page)
        for name, (table, labels) in mixed.SHOWN.items():
            loads = mixed.TABLES[table].loads
            rows = {f"{label}: {mixed.FIGURES[it]}" for label, load in loads.items() for it in load.figures}
            self.assertLessEqual(set(labels), rows)
            self.assertIn(markers.begin(name), page)

    def test_only_the_text_between_the_markers_changes(self):
        before, after = f"before\n{markers.begin('headline')}\n", f"\n{markers.end('headline')}\nafter\n"
        (self.root / README).write_text(f"{before}stale{after}")
        results = full_results()
        for _ in range(2):
            write_pages(self.root, results)
            headline = tables.readme_blocks(results)["headline"]
            self.assertEqual((self.root / README).read_text(), f"{before}\n{headline}\n{after}")

    def test_a_run_of_one_part_leaves_the_figures_of_the_others(self):
        (self.root / README).write_text(f"{markers.begin('headline')}\n{markers.end('headline')}\n")
        results = full_results()
        write_pages(self.root, results)
        results.loads = {"produce-1": {plan.HIGHWATER: series(7)}}
        write_pages(self.root, results)
        self.assertIn("| publish | 100 ±10% |", (self.root / PAGE).read_text())
        self.assertIn("| 1 partition: records/s | 7.0 |", (self.root / PAGE).read_text())
        self.assertIn("| idle memory, MiB | 100 | 100 | - | 100 | 100 |", (self.root / README).read_text())
        self.assertIn("| produce, 1 partition, records/s | 7.0 |", (self.root / README).read_text())

    def test_missing_swapped_and_repeated_markers_are_refused(self):
        begin, end = markers.begin("cpu"), markers.end("cpu")
        for page in ("", begin, end, end + begin, begin + end + begin + end):
            with self.subTest(page), self.assertRaises(markers.MarkerError):
                markers.replace_blocks(page, {"cpu": "table"})

    def test_saved_results_are_read_back(self):
        results = full_results()
        results.save(self.root / "results.json")
        self.assertEqual(read_results(self.root / "results.json"), results)
