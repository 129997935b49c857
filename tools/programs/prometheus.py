"""Run a real Prometheus, either on preloaded samples or scraping one target."""

import json
import urllib.parse
import urllib.request
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from prometheus_client.parser import text_string_to_metric_families

from tools.programs import artifacts, debs, ports, processes
from tools.programs.waiting import eventually


@dataclass(frozen=True)
class Scrape:
    """One target's metrics at one time, and the target's labels."""

    at: float
    text: str
    target: Mapping[str, str]

    def lines(self) -> Iterator[str]:
        """Yield each sample with its timestamp in the OpenMetrics text format."""
        for family in text_string_to_metric_families(self.text):
            for sample in family.samples:
                labels = ",".join(
                    f"{name}={json.dumps(value)}" for name, value in {**sample.labels, **self.target}.items()
                )
                yield f"{sample.name}{{{labels}}} {sample.value} {self.at}"


@dataclass(frozen=True)
class Prometheus:
    """A client for a running Prometheus."""

    port: int

    def now(self, query: str, at: float) -> list[Any]:
        """Run an instant query. Each returned series has `metric` and `value`."""
        return self._query("query", query=query, time=at)

    def by_time(self, query: str, start: float, end: float, step: float) -> list[Any]:
        """Run a range query. Each returned series has `metric` and `values`."""
        return self._query("query_range", query=query, start=start, end=end, step=step)

    def _query(self, how: str, **parameters: str | float) -> list[Any]:
        response = self.get(f"/api/v1/{how}?{urllib.parse.urlencode(parameters)}")
        found: list[Any] = json.loads(response)["data"]["result"]
        return found

    def get(self, path: str) -> bytes:
        """GET a path, bypassing any proxy."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{self.port}{path}", timeout=60) as response:
            body: bytes = response.read()
            return body


@contextmanager
def serving(scrapes: Iterable[Scrape], folder: Path, *, every: int = 60) -> Iterator[Prometheus]:
    """Run a Prometheus loaded with these scrapes, which are `every` seconds apart."""
    programs = debs.unpacked(["prometheus"]) / "usr/bin"
    folder.mkdir(parents=True, exist_ok=True)
    given = folder / "samples.txt"
    given.write_text("\n".join([*(line for scrape in scrapes for line in scrape.lines()), "# EOF", ""]))
    artifacts.step(
        "loading the samples into Prometheus",
        [programs / "promtool", "tsdb", "create-blocks-from", "openmetrics", given, folder / "data"],
    )
    # Imported samples have no staleness markers, so use a short lookback to make ended series disappear.
    with _running({}, folder, f"--query.lookback-delta={every - 1}s") as made:
        yield made


@contextmanager
def scraping(address: str, folder: Path, *, ca: str, token: str, rules: Mapping[str, Any]) -> Iterator[Prometheus]:
    """Run a Prometheus that scrapes an HTTPS endpoint and evaluates the rules, both once a second."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "ca.crt").write_text(ca)
    (folder / "rules.yaml").write_text(json.dumps(rules))
    job = {
        "job_name": "operator",
        "scheme": "https",
        "tls_config": {"ca_file": "ca.crt"},
        "authorization": {"credentials": token},
        "static_configs": [{"targets": [address]}],
    }
    config = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": ["rules.yaml"],
        "scrape_configs": [job],
    }
    with _running(config, folder) as made:
        yield made


@contextmanager
def _running(settings: Mapping[str, Any], folder: Path, *options: str) -> Iterator[Prometheus]:
    config = folder / "prometheus.yaml"
    config.write_text(json.dumps(settings))
    port = ports.free_port()
    process = processes.start(
        "prometheus",
        [
            str(debs.unpacked(["prometheus"]) / "usr/bin/prometheus"),
            f"--config.file={config}",
            f"--storage.tsdb.path={folder / 'data'}",
            "--storage.tsdb.retention.time=100y",
            *options,
            f"--web.listen-address=127.0.0.1:{port}",
        ],
        folder,
    )
    made = Prometheus(port)
    try:
        eventually(lambda: made.get("/-/ready"), "Prometheus to respond", retry=(OSError,), on_timeout=process.log_tail)
        yield made
    finally:
        process.stop()
