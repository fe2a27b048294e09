// Chromium for the tests, and the checks that every page must pass.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { readFileSync } from "node:fs";
import { after } from "node:test";
import type axe from "axe-core";
import { type BrowserContextOptions, chromium, type Locator, type Page } from "playwright-core";

/** What the Go test that runs this one has set up. */
export function given(name: string): string {
  const value = process.env[name];
  assert(value, `${name} is not set: these tests are run by go test`);
  return value;
}

const browser = await chromium.launch({
  executablePath:
    process.env.CHROMIUM ?? execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim(),
  args: [
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
  ],
});

/** Errors of scripts, and what the content policy has refused. */
const complaints: string[] = [];
after(() => browser.close());

/** A page of another person. */
export async function open(address: string, options: BrowserContextOptions = {}): Promise<Page> {
  const context = await browser.newContext({
    ignoreHTTPSErrors: true,
    viewport: { width: 1200, height: 760 },
    reducedMotion: "reduce",
    ...options,
  });
  context.setDefaultTimeout(60_000);
  context.on("weberror", (error) => complaints.push(String(error.error().stack)));
  context.on("console", (m) => /Content Security Policy|Trusted/i.test(m.text()) && complaints.push(m.text()));
  const page = await context.newPage();
  await page.goto(address);
  return page;
}

export async function sees(where: Page | Locator, text: string | RegExp) {
  try {
    await where.getByText(text).first().waitFor();
  } catch {
    const shown = await ("context" in where ? where.locator("body") : where).innerText({ timeout: 5000 });
    assert.fail(`${text} is missing in:\n${shown.slice(0, 3000)}`);
  }
}

export const button = (where: Page | Locator, name: string | RegExp) =>
  where.getByRole("button", { name, exact: true });

export const go = (page: Page, place: string) => page.evaluate((to) => void (location.hash = `#/${to}`), place);

const axeSource = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

async function violations(page: Page, only?: string[]) {
  return page.evaluate(async (runOnly) => {
    const found = await (window as unknown as { axe: typeof axe }).axe.run({ resultTypes: ["violations"], runOnly });
    return found.violations.map((v) => `${v.id}: ${v.nodes[0]?.html}: ${v.nodes[0]?.failureSummary}`);
  }, only);
}

async function screenshot(page: Page, name: string) {
  if (process.env.SCREENSHOTS)
    await page.screenshot({
      path: `${process.env.SCREENSHOTS}/console-${name}.png`,
      fullPage: !!process.env.WHOLE_PAGES,
    });
}

const tablesTooWide = (page: Page) =>
  page.evaluate(() =>
    [...document.querySelectorAll(".scroll:has(> table)")]
      .filter((e) => e.scrollWidth > e.clientWidth + 1)
      .map((e) => e.getAttribute("aria-label")),
  );

/** Checks the page with axe, in the light and in the dark, and that it and its tables fit a small phone. */
export async function inspect(page: Page, name: string) {
  await page.waitForFunction(() => !document.querySelector("[aria-busy]"));
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axeSource);
  await screenshot(page, name);
  assert.deepEqual(await violations(page), []);
  await page.emulateMedia({ colorScheme: "dark" });
  await screenshot(page, `${name}-dark`);
  assert.deepEqual(await violations(page, ["color-contrast"]), []);
  await page.setViewportSize({ width: 320, height: 680 });
  await page.waitForFunction(() => document.documentElement.scrollWidth <= innerWidth);
  await screenshot(page, `${name}-phone`);
  assert.deepEqual(await tablesTooWide(page), []);
  await page.setViewportSize({ width: 1200, height: 760 });
  await page.emulateMedia({ colorScheme: "light" });
  assert.deepEqual(complaints.splice(0), []);
}
