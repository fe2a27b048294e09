// Figures for docs/benchmarks.md. TestConsoleSpeed in internal/lab makes the nodes.
import { execFile } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { given, go, open, sees } from "./browser.js";

const holdfast = async (...args: string[]) =>
  (
    await promisify(execFile)(given("HOLDFAST"), [
      "lab",
      "--name",
      given("LAB"),
      "exec",
      "n2",
      "--",
      given("HOLDFAST"),
      ...args,
    ])
  ).stdout.trim();

function report(what: string, values: number[]) {
  const sorted = values.toSorted((a, b) => a - b).map(Math.round);
  console.log(`${what}: median ${sorted[sorted.length >> 1]} ms, worst ${sorted.at(-1)} ms`);
}

/** Percent of a core that clusterd takes in the next 20 seconds. */
async function cost() {
  const tasks = `/proc/${given("CLUSTERD")}/task`;
  const used = () =>
    readdirSync(tasks).reduce((sum, id) => sum + parseInt(readFileSync(`${tasks}/${id}/schedstat`, "utf8")), 0);
  const before = used();
  await setTimeout(20_000);
  return ((used() - before) / 20e7).toFixed(2);
}

test("speed", async () => {
  console.log(`clusterd without a viewer: ${await cost()} %`);
  const page = await open(await holdfast("console"));
  await sees(page, "What runs where");
  console.log(`with a viewer of the overview: ${await cost()} %`);

  const delays = [];
  for (let i = 0; i < 20; i++) {
    const [verb, code] = i % 2 ? ["unfreeze", "group.unfrozen"] : ["freeze", "group.frozen"];
    await page.evaluate(() => {
      const seen = new Promise((resolve) =>
        new MutationObserver(() => requestAnimationFrame(() => resolve(Date.now()))).observe(
          document.querySelector(".matrix tbody") ?? document,
          { childList: true, subtree: true },
        ),
      );
      Object.assign(window, { seen });
    });
    await holdfast("group", verb, "web");
    const shown = await page.evaluate(() => (window as unknown as { seen: Promise<number> }).seen);
    const { events } = JSON.parse(await holdfast("events", "-o", "json")) as {
      events: { code: string; timeMs: number }[];
    };
    delays.push(shown - Number(events.findLast((e) => e.code === code)?.timeMs));
  }
  report("from the proposal of a change to its frame", delays);

  const paints = [];
  const overviews = [];
  const storageState = await page.context().storageState();
  for (let i = 0; i < 5; i++) {
    const fresh = await open(page.url(), { storageState });
    await sees(fresh, "What runs where");
    overviews.push(await fresh.evaluate(() => performance.now()));
    paints.push(
      await fresh.evaluate(
        () =>
          new Promise<number>((resolve) =>
            new PerformanceObserver((list) =>
              list.getEntriesByName("first-contentful-paint").forEach((e) => resolve(e.startTime)),
            ).observe({ type: "paint", buffered: true }),
          ),
      ),
    );
    await fresh.context().close();
  }
  report("first paint, with an empty cache", paints);
  report("the overview with the cluster's state", overviews);

  await go(page, "map");
  console.log(`with a viewer of the map: ${await cost()} %`);
});
