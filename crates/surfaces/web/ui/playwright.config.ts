import { defineConfig } from "@playwright/test";
import { execSync } from "node:child_process";

const executablePath =
  process.env.CHROMIUM ?? execSync("command -v chromium || command -v google-chrome").toString().trim();

export default defineConfig({
  testDir: "tests",
  workers: 1,
  retries: 0,
  timeout: 180_000,
  expect: { timeout: 60_000 },
  reporter: "list",
  use: { viewport: { width: 1400, height: 900 }, actionTimeout: 60_000, launchOptions: { executablePath } },
});
