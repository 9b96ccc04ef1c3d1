import { expect, type Page } from "@playwright/test";
import { execSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { check, confirm, open, test, TRAIN } from "./fixtures";

const tab = (page: Page, name: string) => page.getByRole("link", { name, exact: true }).click();
const state = (page: Page) => page.locator(".page-header .badge");

test("an empty cluster says how to start, and a login link works once", async ({ page, node, browser }) => {
  await expect(page.getByText("No experiments yet")).toBeVisible();
  await check(page, "empty");
  const link = node.run("ui", "--print").trim();
  for (const text of ["No experiments yet", "This link has been used"]) {
    const other = await (await browser.newContext()).newPage();
    await other.goto(link);
    await expect(other.getByText(text)).toBeVisible();
    await check(other, "sign-in");
    await other.context().close();
  }
});

test("submit, watch, stop, clone and compare", async ({ page, node }) => {
  const command = `sh -c 'for n in $(seq 900); do echo metric: loss=$((1000 / n)) step=$n; echo line $n; sleep 0.2; done'`;
  await confirm(page, "Submit", { Name: "first", Command: command, GPUs: "1" });
  await expect(state(page)).toHaveText("running");
  const loss = page.getByRole("figure", { name: /^loss/ });
  await expect(loss.locator("canvas")).toBeVisible();
  await expect(loss).not.toHaveText((await loss.textContent()) ?? "");
  await tab(page, "Console");
  await page.getByLabel("Search the console").fill("line 12");
  await expect(page.getByRole("log")).toContainText("line 12");
  await expect(page.getByRole("log")).not.toContainText("line 11");
  await tab(page, "Cluster");
  await page.locator(".gpu").getByRole("link", { name: "first" }).click();
  await confirm(page, "Stop");
  await expect(state(page)).toHaveText("stopped");

  await confirm(page, "Clone", { Name: "second", Command: "echo metric: loss=5 step=1" });
  await expect(state(page)).toHaveText("finished");
  expect(node.ask("show", "second").resources.gpu_milli).toBe(1000);
  await confirm(page, "Verify");
  await expect(page.getByText("Signed by node")).toBeVisible();
  await check(page, "verification");

  await tab(page, "Experiments");
  await page.getByLabel("Select first").check();
  await page.getByLabel("Select second").first().check();
  await confirm(page, "Tag", { "Tags to add": "site=b" });
  await expect(page.getByText("site=b")).toHaveCount(2);
  await tab(page, "Compare 2");
  await expect(page.getByRole("img", { name: "loss by step" })).toBeVisible();
  await page.getByRole("button", { name: "Differences" }).click();
  await expect(page.getByRole("row", { name: /^command/ })).toContainText("loss=5");
});

test("the view of the table and of a chart is in the address", async ({ page, node }) => {
  const sweep = node.ask(
    "run",
    "--name",
    "resnet",
    "--sweep",
    "lr=0.005,0.02,0.08 depth=2,8",
    "--",
    "python3",
    "train.py",
    "{lr}",
    "{depth}",
  );
  for (const id of sweep.experiments) await node.ended(id);
  await page.getByLabel("Search").fill("params.lr > 0.01 and params.depth = 8");
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Columns" }).click();
  await page.getByLabel("Find a parameter").fill("params.depth");
  await page.getByRole("checkbox", { name: "params.depth" }).check();
  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: "loss" }).click();
  await page.reload();
  const rows = page.getByRole("row").filter({ has: page.getByRole("link") });
  await expect(rows).toHaveCount(2);
  await expect(rows.first()).toContainText("resnet.6");

  await rows.first().getByRole("link").click();
  const chart = page.getByRole("img", { name: "loss by step" });
  await expect(page.getByRole("figure", { name: /^loss 0\./ })).toBeVisible();
  await chart.dragTo(chart, { sourcePosition: { x: 150, y: 80 }, targetPosition: { x: 300, y: 80 }, steps: 5 });
  await expect(page).toHaveURL(/zoom=/);
  await open(page, `/compare?sweep=${sweep.id}&tab=parallel`);
  await expect(page.locator("polyline")).toHaveCount(6);
});

test("comparisons keep similar values apart", async ({ page, node }) => {
  const command = ["sh", "-c", "echo metric: acc=0.99990${#MUSTER_PARAM_VERSION} step=1"];
  const { id } = node.ask("run", "--sweep", "version=3.1,3.10", "--", ...command);
  node.run("wait", id);
  await open(page, `/compare?sweep=${id}&tab=parallel`);
  await expect(page.locator("svg text title")).toContainText(["3.1", "3.10"]);
  await page.getByRole("button", { name: "Differences" }).click();
  await expect(page.getByRole("row", { name: /^metrics.acc/ })).toContainText(/0\.999903.*0\.999904/);
});

test("parallel coordinates show a run that diverged or has no value", async ({ page, node }) => {
  const command = ["sh", "-c", "test $MUSTER_PARAM_LOSS = x || echo metric: loss=$MUSTER_PARAM_LOSS step=1"];
  const { id } = node.ask("run", "--sweep", "loss=0.5,0.25,nan,x", "--", ...command);
  node.run("wait", id);
  await open(page, `/compare?sweep=${id}&tab=parallel`);
  await expect(page.locator("svg text title").last()).toHaveText("NaN, missing");
  await expect(page.locator("polyline[points*=' ']")).toHaveCount(4);
  await expect(page.locator("polyline[stroke=gray]")).toHaveCount(2);
});

test("an axis with numbers and words has the numbers in order", async ({ page, node }) => {
  const { id } = node.ask("run", "--sweep", "lr=10,auto,9,1e-5", "--", "echo", "metric: loss=0.5 step=1");
  node.run("wait", id);
  await open(page, `/compare?sweep=${id}&tab=parallel`);
  await expect(page.locator("svg text title")).toHaveText(["1e-5", "9", "10", "auto", "0.5"]);
});

test("a waiting job can be reordered and moved, a queue paused and a node drained", async ({ page, node }) => {
  node.run("queue", "create", "night");
  const ids = ["older", "newer"].map((name) => node.ask("run", "--name", name, "--gpus", "64", "--", "true").id);
  await tab(page, "Queues");
  const waiting = page.getByRole("region", { name: "Queue default table" }).getByRole("link");
  await page.getByRole("row", { name: /newer/ }).getByRole("button", { name: "To front" }).click();
  await expect(waiting).toHaveText(["newer", "older"]);
  await confirm(page, "Move");
  await expect(waiting).toHaveText(["older"]);
  await page.getByRole("button", { name: "Pause" }).last().click();
  await expect.poll(() => node.run("why", ids[1])).toContain("paused");
  await tab(page, "Cluster");
  await confirm(page, "Drain", { Reason: "new fan" });
  await expect(page.getByText(/new fan/).first()).toBeVisible();
  await page.getByRole("button", { name: "Undrain" }).click();
  await expect(page.getByText(/new fan/)).toHaveCount(0);
});

test("a viewer sees everything and can change nothing", async ({ page, node }) => {
  const { id } = node.ask("run", "--name", "not-yours", "--gpus", "64", "--", "true");
  await page.getByRole("button", { name: "Sign out" }).click();
  await page.getByLabel("Or paste a user token").fill(node.ask("user", "add", "reader", "--role", "viewer").token);
  await page.getByRole("button", { name: "Sign in" }).click();
  await expect(page.getByRole("button", { name: "Sign out reader" })).toBeVisible();
  const pages = {
    "/": ["Submit"],
    [`/experiments/${id}`]: ["Stop", "Clone", "Tag"],
    "/queues": ["Pause", "To front"],
    "/cluster": ["Drain"],
  };
  for (const [path, labels] of Object.entries(pages)) {
    await open(page, path);
    for (const name of labels) await expect(page.getByRole("button", { name, exact: true }).first()).toBeDisabled();
  }
});

test("markup in names, output and files stays text", async ({ page, node, cluster }) => {
  const markup = `<img src=x onerror=alert(1)>"',`;
  cluster.write(
    "evil.sh",
    `echo "$1"; echo '<svg xmlns="http://www.w3.org/2000/svg" onload="alert(1)"/>' | tee "$1.svg" > "$1.txt"; exit 3`,
  );
  const { id } = node.ask("run", "--name", markup, "--env", `X=${markup}`, "--", "sh", "evil.sh", markup);
  await node.ended(id);
  node.run("edit", id, "--project", markup, "--notes", markup, "--tag", `t=${markup}`);
  const { experiment_id } = await node.track("/api/2.0/mlflow/experiments/create", { name: `other ${markup}` });
  const run_id = (await node.track("/api/2.0/mlflow/runs/create", { experiment_id, run_name: markup })).run.info.run_id;
  const metrics = [{ key: markup, value: 7.5, step: 0, timestamp: 1 }];
  await node.track("/api/2.0/mlflow/runs/log-batch", { run_id, metrics, params: [{ key: markup, value: markup }] });
  const own = ["", "console", "details", "history", "files", "media"].map((name) => `/experiments/${id}/${name}`);
  const links = [`/#/experiments/${experiment_id}/runs/${run_id}`, `/projects/p/tasks/${id}/output/log`];
  for (const path of ["/audit", `/compare?ids=${id},${run_id}&tab=differences`, ...links, ...own]) {
    await open(page, path);
    await expect(page.getByRole("main")).toContainText(markup);
    await expect(page.getByRole("progressbar")).toHaveCount(0);
    await expect(page.locator("img[src=x]")).toHaveCount(0);
  }
  await expect(page.locator(".image img")).toHaveAttribute("src", /^data:image\/svg/);
  await tab(page, "Files");
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "Download" }).first().click();
  expect(readFileSync(await (await download).path(), "utf8")).toContain("onload");

  await open(page, `/#/experiments/${experiment_id}`);
  await expect(page.getByLabel("Project")).toHaveValue(`other ${markup}`);
  await page.getByTitle(`Sort by metrics.${markup}`).click();
  await expect(page.getByRole("cell", { name: "7.5", exact: true })).toBeVisible();
});

test("every page is accessible, also when dark and narrow", async ({ page, node, cluster }) => {
  const git = "git init -q && git add train.py && git -c user.name=test -c user.email=test@localhost commit -qm start";
  execSync(git, { cwd: `${cluster.directory}/code` });
  cluster.write("train.py", TRAIN.replace("/ 20", "/ 10"));
  const submit = (name: string, ...rest: string[]) => node.ask("run", "--name", name, "--gpus", "1", ...rest).id;
  const sweep = submit("unet", "--sweep", "lr=0.01,0.05 depth=2,8", "--", "python3", "train.py", "{lr}", "{depth}");
  const live = submit("segmenter", "--", "python3", "train.py", "0.03", "4", "on");
  const [crashed, waiting] = [
    submit("typo", "--", "python3", "train.py", "fast", "4"),
    submit("large", "--nodes", "3", "--exclusive", "--", "true"),
  ];
  const done = node.ask("show", sweep).experiments[0].id;
  await node.ended(done);
  await node.ended(crashed);
  node.run("model", "register", "segmenter", done, "curve.svg");
  node.run("data", "put", "--name", "frames", ".");
  const task = (await node.track("/tasks.create", { name: "with plots", type: "training" })).data.id;
  for (const data of [
    { type: "bar", y: [3, 1, 2] },
    { type: "table", header: { values: ["class"] }, cells: { values: [["tool"]] } },
  ]) {
    await node.track("/events.add", {
      task,
      type: "plot",
      metric: data.type,
      variant: "all",
      iter: 1,
      plot_str: JSON.stringify({ data: [data] }),
    });
  }
  const pages = [
    ["list", "/", "segmenter"],
    ["charts", `/experiments/${live}`, "Resource usage"],
    ["console", `/experiments/${live}/console`, "still training"],
    ["crash", `/experiments/${crashed}/details`, "ValueError"],
    ["waiting", `/experiments/${waiting}`, "Estimated start"],
    ["code", `/experiments/${done}/code`, "/ 10"],
    ["files", `/experiments/${done}/files`, "curve.svg"],
    ["images", `/experiments/${done}/media`, "curve.svg"],
    ["plots", `/experiments/${task}/media`, "tool"],
    ["compare", `/compare?sweep=${sweep}`, "accuracy"],
    ["differences", `/compare?sweep=${sweep}&tab=differences`, "params.lr"],
    ["parallel", `/compare?sweep=${sweep}&tab=parallel`, "depth"],
    ["queues", "/queues", "large"],
    ["cluster", "/cluster", "segmenter"],
    ["cloud", "/cloud", "Spend by user"],
    ["plan", "/plan?run=replay&growth=5&add=g5.xlarge", "what happened"],
    ["data", "/data", "frames"],
    ["models", "/models", "curve.svg"],
    ["audit", "/audit", "experiment-submitted"],
  ];
  for (const look of ["light", "dark"] as const) {
    await page.emulateMedia({ colorScheme: look });
    await page.setViewportSize({ width: look === "dark" ? 400 : 1400, height: 900 });
    for (const [name, path, text] of pages) {
      await open(page, path);
      await expect(page.getByRole("main")).toContainText(text);
      await check(page, `${name}-${look}`);
    }
  }
  node.run("stop", waiting, live);
  await node.ended(live);
});

test("a histogram of TensorBoard is shown at each of its steps", async ({ page, node, cluster }) => {
  cluster.write(
    "histograms.py",
    `${readFileSync("../../../../tests/e2e/tracking/event_file.py", "utf8")}
with open("events.out.tfevents.1", "wb") as file:
    for step, counts in [(3, [4, 6]), (9, [1, 2, 7])]:
        pack = lambda values: struct.pack(f"<{len(values)}d", *values)
        histogram = b"\\x11" + pack([len(counts)]) + field(6, pack(range(1, len(counts) + 1))) + field(7, pack(counts))
        file.write(record(step, b"weights", field(5, histogram)))
`,
  );
  const { id } = node.ask("run", "--", "python3", "histograms.py");
  await node.ended(id);
  await open(page, `/experiments/${id}/media`);
  await expect(page.getByText("step 9")).toBeVisible();
  await expect(page.locator(".barlayer .point")).toHaveCount(3);
  await page.getByLabel("Step of weights").fill("0");
  await expect(page.getByText("step 3")).toBeVisible();
  await expect(page.locator(".barlayer .point")).toHaveCount(2);
  await check(page, "histogram");
});

test("the plan page replays the history with changes, and explains a bad one", async ({ page, node }) => {
  await node.ended(node.ask("run", "--", "python3", "train.py", "0.1", "2").id);
  await open(page, "/plan");
  await page.getByLabel("Add machines").fill("2x8xZ9");
  await page.getByRole("button", { name: "Simulate" }).click();
  await expect(page.getByRole("alert")).toContainText("Unknown machine");
  await page.getByLabel("Add machines").fill("2x8xH100");
  await page.getByRole("button", { name: "Simulate" }).click();
  // Three nodes at $4.10 an hour, and two servers at $72,000 a year and $1.36 an hour.
  await expect(page.getByRole("row", { name: "with the changes" })).toContainText("$275,575");
  await page.reload();
  await expect(page.getByRole("row", { name: "what happened" })).toBeVisible();
});

test("a chart names its last value also if that is NaN or nearly whole", async ({ page, node }) => {
  const lines = "echo metric: loss=0.5 dice=0.9 step=1; echo metric: loss=nan dice=0.99996 step=2";
  const { id } = node.ask("run", "--no-source", "--", "sh", "-c", lines);
  await node.ended(id);
  await open(page, `/experiments/${id}`);
  await expect(page.locator("figcaption", { hasText: "loss" })).toContainText("NaN");
  await expect(page.getByRole("img", { name: "loss by step, NaN at 2" })).toBeVisible();
  await expect(page.locator("figcaption", { hasText: "dice" })).toContainText("0.99996");
  await expect(page.getByText("Check these results")).toHaveCount(0);
});

test("a spike between the drawn points stays visible in a comparison", async ({ page, node }) => {
  const script = 'seq 4000 | awk \'{print "metric: loss=" ($1 == 1234 ? 95 : 1) " step=" $1}\'';
  const sweep = node.ask("run", "--no-source", "--sweep", "a=1,2", "--", "sh", "-c", script);
  for (const id of sweep.experiments) await node.ended(id);
  await open(page, `/compare?sweep=${sweep.id}`);
  const canvas = page.getByRole("img", { name: "loss by step" }).locator("canvas");
  // The rows of pixels that have a colour, unlike the grey grid and labels.
  const colouredShare = (element: HTMLCanvasElement): number => {
    const { width, height } = element;
    const pixels = element.getContext("2d")?.getImageData(0, 0, width, height).data ?? [];
    const rows = new Set<number>();
    for (let at = 0; at < pixels.length; at += 4) {
      const [red = 0, , blue = 0, alpha = 0] = pixels.slice(at, at + 4);
      if (alpha > 20 && Math.abs(red - blue) > 80) rows.add(Math.floor(at / 4 / width));
    }
    return rows.size / height;
  };
  await expect.poll(() => canvas.evaluate(colouredShare)).toBeGreaterThan(0.25);
});

test("a single value of ClearML has no axis of steps", async ({ page, node }) => {
  const task = (await node.track("/v2.23/tasks.create", { name: "single" })).data.id;
  await node.track("/v2.23/tasks.started", { task });
  const event = { type: "training_stats_scalar", metric: "Summary", variant: "dice", iter: -(2 ** 31), value: 0.91 };
  await node.track("/v2.23/events.add", { task, ...event });
  await open(page, `/experiments/${task}`);
  await expect(page.locator(".stat", { hasText: "Summary/dice" })).toContainText("0.91");
  await expect(page.getByRole("img", { name: "Summary/dice by step" })).toHaveCount(0);
  await check(page, "single-value");
});

test("the first tab names dropped files and leads to child runs", async ({ page, node }) => {
  const script = "mkfifo p; mkdir -p m/0/.hydra; echo '- lr=1' | tee m/multirun.yaml m/0/.hydra/overrides.yaml";
  const { id } = node.ask("run", "--name", "grid", "--output", "p", "--output", "m", "--", "sh", "-c", script);
  await node.ended(id);
  await open(page, `/experiments/${id}`);
  await expect(page.getByText("Not kept: p (")).toBeVisible();
  await tab(page, "Files");
  await expect(page.getByLabel("Filter files")).toBeVisible();
  await expect(page.getByText("Not kept: p (")).toHaveCount(1);
  await page.goBack();
  await page.getByRole("link", { name: "Show all" }).click();
  await expect(page.getByRole("link", { name: "grid#0" })).toBeVisible();
});

test("a copy keeps its project and the typed command, and shows its warnings", async ({ page, node }) => {
  const { id } = node.ask("run", "--project", "seg", "--param", "n=2", "--param", "sep= ", "--", "echo", "--n={n}");
  await node.ended(id);
  await open(page, `/experiments/${id}`);
  await confirm(page, "Clone", { Name: "copy", Command: "SEED=1 echo --n=5 {typo}" });
  await expect(page.getByText("{typo} names no parameter")).toBeVisible();
  await expect(state(page)).toHaveText("finished");
  expect(node.run("logs", "copy")).toContain("--n=5");
  const { options, summary } = node.ask("show", "copy");
  expect(Object.fromEntries([...options.parameters, ...options.variables])).toEqual({ n: "5", sep: " ", SEED: "1" });

  await page.getByRole("button", { name: "Rerun" }).click();
  await expect(page).not.toHaveURL(new RegExp(summary.id));
  expect(node.ask("ls", "--all", "--project", "seg").experiments).toHaveLength(3);
});

test("a copy keeps the line endings in its command", async ({ page, node }) => {
  const command = ["echo", "a\r\nb"];
  const { id } = node.ask("run", "--", ...command);
  await open(page, `/experiments/${id}`);
  await confirm(page, "Clone", { Name: "same" });
  await expect(page).not.toHaveURL(new RegExp(id));
  expect(node.ask("show", "same").command).toEqual(command);
});

test("the notice about printed metrics leads to its warnings", async ({ page, node }) => {
  const { id } = node.ask("run", "--", "printf", "loss 0.5\\nloss 0.25\\n");
  await node.ended(id);
  await open(page, `/experiments/${id}`);
  await page.getByRole("link", { name: "Show them" }).click();
  await expect(page.getByRole("log")).toContainText("no step was found");
});

// This one stays last, because it ends the cluster that the tests share.
test("an open page outlives the leader, and says when the quorum is lost", async ({ page, node, cluster }) => {
  const [leader] = cluster.withRole("leader");
  const { id } = node.ask(
    "run",
    "--prefer-node",
    node.name,
    "--lease",
    "2m",
    "--",
    "python3",
    "train.py",
    "0.1",
    "2",
    "on",
  );
  await open(page, `/experiments/${id}/console`);
  const log = page.getByRole("log");
  await expect(log).toContainText("still training");
  await leader.kill();
  const before = (await log.textContent()) ?? "";
  await expect(log).not.toHaveText(before);
  await confirm(page, "Stop");
  await expect(state(page)).toHaveText("stopped");

  await Promise.all(cluster.nodes.filter((other) => other !== node).map((other) => other.kill()));
  await expect(page.getByText("The cluster has no quorum")).toBeVisible();
  await tab(page, "Experiments");
  await expect(page.getByRole("link", { name: "train.py" }).first()).toBeVisible();
  await check(page, "no-quorum");
  await node.kill();
  await expect(page.getByText("This node does not answer")).toBeVisible();
});
