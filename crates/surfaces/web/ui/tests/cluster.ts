// Real nodes on loopback, from the binary that E2E_MUSTER names.

import { expect } from "@playwright/test";
import { execFileSync, spawn, type ChildProcess } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const BINARY = process.env.E2E_MUSTER ?? "muster";
const SETTINGS = `disk_reserve = "64MiB"
run_as = "node"
price_per_hour = "4.10"
[resources]
cpus = "16"
memory = "64GiB"
gpus = [{ model = "NVIDIA RTX A5000", vram = "24GiB" }, { model = "NVIDIA RTX A5000", vram = "24GiB" }]
`;

export class Node {
  private process?: ChildProcess;

  constructor(
    readonly name: string,
    private directory: string,
  ) {}

  async start(...how: string[]): Promise<void> {
    const [data, log] = [join(this.directory, this.name), openSync(join(this.directory, `${this.name}.log`), "a")];
    mkdirSync(data, { recursive: true, mode: 0o700 });
    writeFileSync(join(data, "muster.toml"), SETTINGS);
    const flags = ["--name", this.name, "--listen", "127.0.0.1:0", "--no-mdns", "--port", "0", "--data-dir", data];
    this.process = spawn(BINARY, ["up", ...flags, "--socket", `${data}.sock`, ...how], { stdio: ["ignore", log, log] });
    await expect(() => this.ask("nodes")).toPass({ timeout: 60_000, intervals: [200] });
  }

  /** Runs the command line in the directory of the code. */
  run(...words: string[]): string {
    const socket = join(this.directory, `${this.name}.sock`);
    const env = { ...process.env, XDG_CACHE_HOME: join(this.directory, "cache") };
    return execFileSync(BINARY, ["--node", socket, ...words], {
      cwd: join(this.directory, "code"),
      env,
      stdio: "pipe",
    }).toString();
  }

  ask(...words: string[]) {
    return JSON.parse(this.run("--json", ...words));
  }

  async ended(id: string): Promise<void> {
    await expect.poll(() => this.ask("show", id).cause?.kind, { intervals: [300] }).toBeTruthy();
  }

  /** Calls the MLflow or ClearML API as a client would. */
  async track(path: string, body: unknown) {
    const { MLFLOW_TRACKING_URI: url, MLFLOW_TRACKING_TOKEN: token } = this.ask("env").variables;
    const headers = { Authorization: `Bearer ${token}`, "Content-Type": "application/json" };
    const response = await fetch(url + path, { method: "POST", headers, body: JSON.stringify(body) });
    expect(response.status, await response.clone().text()).toBe(200);
    return response.json();
  }

  async kill(): Promise<void> {
    const { process } = this;
    if (process?.kill("SIGKILL")) await new Promise((resolve) => process.once("exit", resolve));
  }
}

export class Cluster {
  readonly directory = mkdtempSync(join(tmpdir(), "muster-ui-"));
  readonly nodes: Node[] = [];

  async start(names: string[]): Promise<void> {
    chmodSync(this.directory, 0o755);
    mkdirSync(join(this.directory, "code"));
    for (const name of names) {
      const how = this.nodes[0] ? ["--join", this.nodes[0].ask("token", "new").token] : ["--new"];
      this.nodes.push(new Node(name, this.directory));
      await this.nodes.at(-1)?.start(...how);
    }
    await expect.poll(() => this.withRole("voter").length, { intervals: [300] }).toBe(names.length - 1);
  }

  withRole(role: string): Node[] {
    const views: { name: string; role: string }[] = this.nodes[0].ask("nodes").nodes;
    return this.nodes.filter((node) => views.some((view) => view.name === node.name && view.role === role));
  }

  write(path: string, content: string): void {
    writeFileSync(join(this.directory, "code", path), content);
  }

  /** Jobs outlive their nodes, so tests stop them first. */
  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 10 });
  }
}
