// Each page with 2 and with 50 groups, healthy and during faults.
// TestConsolePages in internal/lab makes two real nodes.
// With SCREENSHOTS it keeps a picture of each, at desktop and at phone width.
import assert from "node:assert/strict";
import { acting, lab, on } from "./acting.js";
import { given, go, open, sees } from "./browser.js";

const page = await open(await on("n1", "console"));
const { step } = acting(page);
const places = "|group/mail|node/n1|node/n2|map|map/group:mail|storage|storage/data|replicas|events|quorum|config";
const sizes = { desktop: { width: 1400, height: 900 }, phone: { width: 390, height: 844 } };

async function visitAll(scene: string) {
  for (const place of places.split("|")) {
    await go(page, place);
    for (const [size, viewport] of Object.entries(sizes)) {
      await page.setViewportSize(viewport);
      await page.waitForFunction(() => !document.querySelector("[aria-busy]"));
      await page.waitForFunction(() => document.documentElement.scrollWidth <= innerWidth);
      assert.doesNotMatch(await page.locator("main").innerText(), /undefined|NaN|\[object/, place);
      const name = `${scene}-${place.replaceAll(/\W/g, "-") || "overview"}-${size}`;
      if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
    }
  }
  await go(page, "");
}

for (const groups of [2, 50]) {
  step(`${groups} groups, healthy`, async () => {
    if (groups === 50) await on("n1", "apply", "-f", `${given("DIR")}/more.yaml`);
    await sees(page.locator(".verdict"), `${groups} of ${groups} groups online; but at risk: the next node failure`);
    assert.match(await on("n1", "status", "--check"), /^healthy: .*; but at risk: the next node failure/);
    await visitAll(`${groups}-healthy`);
  });

  step(`${groups} groups, one migrates`, async () => {
    await on("n1", "group", "migrate", "mail", "--to", "n2", "--no-wait");
    await sees(page, /MiB left/);
    await visitAll(`${groups}-migration`);
    await on("n1", "group", "cancel-migration", "mail");
  });

  step(`${groups} groups, a link is dead`, async () => {
    await lab("cut", "n2", "--link", "1");
    await sees(page.locator(".verdict"), /link \S+ to n2 is down/);
    await visitAll(`${groups}-link`);
    await lab("heal", "n2");
  });

  step(`${groups} groups, no quorum`, async () => {
    await lab("cut", "n2");
    await sees(page.locator(".verdict"), /no quorum/);
    await page.getByLabel("Show all groups").check(); // only cvm goes on without a quorum
    await sees(page.locator(".matrix"), "Online, no quorum");
    await page.getByLabel("Show all groups").uncheck();
    await go(page, "replicas");
    await sees(page, "This page lacks what only n2 can tell");
    await sees(page, "Others may have some");
    await visitAll(`${groups}-alone`);
    await lab("heal", "n2");
    await sees(page.locator(".verdict"), `${groups} of ${groups} groups online`);
  });
}
