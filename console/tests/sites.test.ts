// The actions on a global group. TestConsoleSites in internal/lab makes two clusters with a database at east.
import assert from "node:assert/strict";
import { acting, lab, on } from "./acting.js";
import { button, given, go, inspect, open, sees } from "./browser.js";

const page = await open(await on("n1", "console"));
const { dialog, step, act, close, finish, refused } = acting(page);
const row = (name: RegExp) => page.getByRole("row", { name }).waitFor();

step("a drill at the other site has a report, and can be cancelled", async () => {
  await page.getByRole("link", { name: "Sites" }).click();
  await row(/^east Online has the ticket/);
  await act("Drill", { command: "holdfast site drill database --site=west" });
  await sees(dialog, "1 check passed");
  await inspect(page, "drill");
  await close();
  await page.locator("summary").click();
  await sees(page.locator("details"), "1 check passed");
  await inspect(page, "sites");
  await act("Drill", { end: "Cancel the work" });
  await button(dialog, "Cancel the work").click();
  await dialog.getByRole("progressbar").waitFor({ state: "detached" });
  await close();
  await sees(page.locator("summary"), /^cancelled$/);
  await go(page, "map/group:database");
  await button(page, /^data\/\S+ disk /)
    .first()
    .waitFor();
  await inspect(page, "map-of-database");
  await go(page, "sites");
});

step("a second replica that would end the failover is not made", async () => {
  await on("n1", "volume", "create", "data/second", "--size", "16M");
  await go(page, "storage/data");
  const within = page.getByRole("row", { name: /^second/ });
  await refused("Replicate", { within, preview: "so no failover works" });
  await go(page, "sites");
});

step("the group moves to the other site", async () => {
  await row(/^west Stands by would take over/);
  await finish("Switch site", { preview: "stops at east, and starts at west", picture: "switch-site" });
  await row(/^west Online has the ticket/);
  assert.match(await on("n3", "explain", "group", "database"), /database is online on n[34]/);
});

step("it is taken over from a lost site", async () => {
  await row(/^east Stands by would take over/);
  // Without the arbiter, east can't take over by itself.
  for (const machine of [given("ARBITER"), "n3", "n4"]) await lab("kill", machine);
  await row(/^west Was online/);
  await inspect(page, "site-lost");
  await finish("Take over", { type: "database", preview: "becomes the Primary here", picture: "site-takeover" });
  await row(/^east Online has the ticket/);
});
