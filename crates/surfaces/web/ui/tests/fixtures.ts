import AxeBuilder from "@axe-core/playwright";
import { test as base, expect, type Page } from "@playwright/test";
import { Cluster, type Node } from "./cluster";

/** Prints a falling loss, and writes a picture. With a third argument it keeps running. */
export const TRAIN = `import math, random, sys, time
lr, depth = float(sys.argv[1]), int(sys.argv[2])
random.seed(depth)
for step in range(200):
    loss = 0.1 / depth + 2 * math.exp(-lr * step) + random.random() / 20
    print(f"metric: loss={loss:.4f} accuracy={1 / (1 + loss):.4f} step={step}", flush=True)
print("\\x1b[32mepoch 1 of 2\\x1b[0m\\repoch 2 of 2", flush=True)
open("curve.svg", "w").write('<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 9 6"><path d="M1 1q1 4 7 4" fill="none" stroke="teal" stroke-width=".1"/></svg>')
while len(sys.argv) > 3:
    step += 1
    print(f"metric: loss={loss + random.random() / 20:.4f} step={step}\\nstill training at step {step}", flush=True)
    time.sleep(0.3)
`;

export const test = base.extend<{ node: Node }, { cluster: Cluster }>({
  cluster: [
    // eslint-disable-next-line no-empty-pattern -- Playwright reads the names of fixtures from this pattern.
    async ({}, provide) => {
      const cluster = new Cluster();
      try {
        await cluster.start(["gpu1", "gpu2", "gpu3"]);
        cluster.write("train.py", TRAIN);
        await provide(cluster);
      } finally {
        await cluster.stop();
      }
    },
    { scope: "worker", timeout: 180_000 },
  ],
  // A follower, at which the page is signed in. No script may fail, break the policy or reach another host.
  node: async ({ cluster, page }, provide) => {
    const [node] = cluster.withRole("voter");
    const link = node.run("ui", "--print").trim();
    const problems: string[] = [];
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("dialog", (dialog) => problems.push(`a script opened ${dialog.message()}`));
    page.on("console", (message) => /Content Security Policy/.test(message.text()) && problems.push(message.text()));
    page.on(
      "request",
      (request) => !/^(data:|http:\/\/127\.0\.0\.1:)/.test(request.url()) && problems.push(request.url()),
    );
    await page.goto(link);
    await expect(page.getByRole("heading", { name: "Experiments" })).toBeVisible();
    await provide(node);
    expect(problems).toEqual([]);
  },
});

export async function open(page: Page, path: string): Promise<void> {
  await page.goto(new URL(path, page.url()).href);
}

export async function confirm(page: Page, label: string, fields: Record<string, string> = {}): Promise<void> {
  await page.getByRole("button", { name: label, exact: true }).first().click();
  const dialog = page.getByRole("dialog");
  for (const [name, value] of Object.entries(fields)) await dialog.getByLabel(name).fill(value);
  await dialog.getByRole("button", { name: label, exact: true }).click();
  await expect(dialog).toBeHidden();
}

/** The page has loaded, fits its window and passes axe. With SCREENSHOTS set, it is saved in that directory. */
export async function check(page: Page, name: string): Promise<void> {
  await expect(page.getByRole("heading", { level: 1 })).toBeVisible();
  await expect(page.getByRole("progressbar")).toHaveCount(0);
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
  const { violations } = await new AxeBuilder({ page }).analyze();
  expect
    .soft(violations.map(({ id, nodes }) => `${name}: ${id} at ${nodes[0].html}: ${nodes[0].failureSummary}`))
    .toEqual([]);
  expect.soft(await page.getByRole("main").evaluate((main) => main.scrollWidth - main.clientWidth), name).toBe(0);
}
