"""Times the web UIs of muster and MLflow, from navigation until the view shows its data, with an empty browser cache."""

from __future__ import annotations

import json
import shutil
import statistics
import time
from collections.abc import Iterator
from urllib.parse import quote

from playwright.sync_api import Browser, TimeoutError, sync_playwright
from servers import Server

REPEATS = 3
# A view that takes longer is measured once.
SLOW_MS = 20_000
TIMEOUT_MS = 100_000
TRANSFERRED = """[...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")]
    .filter((one) => !/api\\/|graphql/.test(one.name)).reduce((sum, one) => sum + one.transferSize, 0) / 1024"""


def load(browser: Browser, server: Server, path: str, selector: str) -> tuple[float, float]:
    """Median milliseconds until `selector` matches, and KiB of static files. A timeout counts as its length."""
    times, size = [], 0.0
    for _ in range(REPEATS):
        with browser.new_context(viewport={"width": 1400, "height": 900}) as context:
            context.add_init_script(f"localStorage.setItem('muster.token', {json.dumps(server.token)})")
            page = context.new_page()
            begin = time.perf_counter()
            page.goto(f"http://127.0.0.1:{server.port}{path}", wait_until="commit")
            try:
                page.locator(selector).first.wait_for(state="attached", timeout=TIMEOUT_MS)
            except TimeoutError:
                print(f"timed out: {path[:60]}", flush=True)
                return TIMEOUT_MS, size
            times.append((time.perf_counter() - begin) * 1_000)
            size = page.evaluate(TRANSFERRED)
        if times[-1] > SLOW_MS:
            break
    return statistics.median(times), size


def compare(
    program: str, servers: tuple[Server, Server], experiments: list[str], curves: tuple[tuple[str, list[str]], ...]
) -> Iterator[tuple[str, float, float]]:
    (_, our_runs), (experiment, their_runs) = curves
    overlay = {"runs": their_runs[:100], "metric": "loss", "experiments": [experiment], "plot_metric_keys": ["loss"]}
    query = "&".join(f"{name}={quote(json.dumps(value))}" for name, value in overlay.items())
    row = 'a:has-text("run-")'
    curve = ".js-plotly-plot .trace"
    drawn = "figure:has(figcaption span:not(:empty)) canvas"
    views = {
        "table of all runs": (("/?project=many", row), (f"/#/experiments/{experiments[1]}/runs", row)),
        "100 runs of 10,000 steps, overlaid": (
            (f"/compare?ids={','.join(our_runs[:100])}", "figure canvas"),
            (f"/#/metric?{query}", curve),
        ),
        "first chart of a run with 5,000 metrics": (
            (f"/experiments/{our_runs[100]}", drawn),
            (f"/#/experiments/{experiment}/runs/{their_runs[100]}/model-metrics", curve),
        ),
    }
    with sync_playwright() as playwright:
        offline = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
        browser = playwright.chromium.launch(executable_path=shutil.which(program), args=[offline])
        for number, (label, both) in enumerate(views.items()):
            ours, theirs = (load(browser, server, *view) for server, view in zip(servers, both))
            if number == 0:
                yield "UI: first load, KiB", ours[1], theirs[1]
            yield f"UI: {label}, ms", ours[0], theirs[0]
