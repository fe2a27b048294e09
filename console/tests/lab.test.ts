// Each page and action, on three real nodes. TestConsole in internal/lab makes them.
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { acting, lab, markup, on } from "./acting.js";
import { button, given, go, inspect, open, sees } from "./browser.js";

const address = await on("n3", "console");
const page = await open(address);
const { dialog, step, act, undo, close } = acting(page);
const runs = (p: Page, group: string, node: string) => sees(p, new RegExp(`^${group} is online on ${node}`));

step("a ticket signs in once", async () => {
  await sees(page, "Live from n3");
  assert(!page.url().includes("ticket"));
  const late = await open(address);
  await sees(late, "This address is used up");
  await inspect(late, "sign-in");
  await late.context().close();
});

step("the overview", async () => {
  await page.getByRole("row", { name: /^shop Online Offline Offline$/ }).waitFor();
  await inspect(page, "overview");
  await page.getByRole("searchbox").fill("SHO");
  await page.getByRole("rowheader", { name: "reports" }).waitFor({ state: "detached" });
});

step("a group, by keyboard", async () => {
  await page.getByRole("link", { name: "shop", exact: true }).press("Enter");
  await runs(page, "shop", "n1");
  await button(page, /^shop-app/).waitFor();
  await inspect(page, "group");
  await button(page, /^shop-app/).press("Space");
  await sees(page, "shop-app on n1");
  await sees(page, `NOTE=<b>bold</b>`);
  await act("Probe");
  await page.keyboard.press("Escape");
  await dialog.waitFor({ state: "detached" });
});

step("a switch has a preview, needs a reason, and can be undone", async () => {
  await button(page, "Switch").click();
  await dialog.getByRole("row", { name: "shop n1 n2" }).waitFor();
  assert(await button(dialog, "Switch").isDisabled());
  await inspect(page, "switch");
  await button(dialog, "Cancel").click();
  await act("Switch", { node: "n3", preview: /online shop on n3/, command: "holdfast group switch shop --to=n3" });
  assert.match(await on("n1", "explain", "group", "shop"), /shop is online on n3/);
  await undo("Switch", { preview: /online shop on n1/ });
  await close();
  await runs(page, "shop", "n1");
});

step("the other actions of a group", async () => {
  const fields = { "Also the groups": true };
  await act("Take offline", { type: "shop", fields, preview: "nowhere", command: "offline shop --propagate" });
  assert.equal(await button(dialog, "Undo…").count(), 0);
  await close();
  await act("Bring online", { fields, command: /online shop .*--propagate/ });
  await close();
  await act("Disable", { node: "n2" });
  await undo("Enable");
  await close();
  await act("Drill", { end: /would come online/ });
  await close();
});

step("a migration", async () => {
  await go(page, "group/guest");
  await act("Migrate", { preview: /move guest from n1 to n2/ });
  await close();
  await runs(page, "guest", "n2");
  await go(page, "group/shop");
});

step("a fault shows, and is cleared", async () => {
  await lab("exec", "n1", "--", "rm", "/run/shop-data");
  await runs(page, "shop", "n2");
  await page.getByLabel("States on").selectOption("n1");
  await button(page, /^shop-data .*Faulted/).waitFor();
  await act("Clear faults");
  await close();
  await button(page, /^shop-data .*Offline/).waitFor();
});

step("two people see each other's changes, and roles count", async () => {
  const other = await open(`${new URL(await on("n1", "console")).origin}/#/group/shop`);
  await other.getByLabel("User").fill("alice");
  await other.getByLabel("Password").fill("not her password");
  await button(other, "Sign in").click();
  await sees(other, "The user or the password is wrong.");
  await other.getByLabel("Password").fill(given("PASSWORD"));
  await other.getByLabel("Password").press("Enter");
  await button(other, "Switch").click();
  await sees(other.getByRole("dialog"), /online shop on/);
  await act("Freeze");
  await sees(other.getByRole("dialog"), /frozen/);
  await button(other, "Cancel").click();
  await sees(other, markup);
  await undo("Unfreeze");
  await close();
  await button(other, "Freeze").waitFor();
  await go(other, "node/n1");
  await sees(other, "If it fails");
  assert.equal(await button(other, "Freeze").count(), 0);
  await on("n1", "user", "delete", "alice");
  await sees(other, "Your session has ended.");
  await other.context().close();
});

step("a node", async () => {
  await go(page, "node/n2");
  await sees(page, "If it fails");
  await inspect(page, "node");
  await act("Freeze");
  await undo("Unfreeze");
  await close();
  await act("Evacuate", { preview: /online shop on n1/ });
  await close();
  await go(page, `node/${encodeURIComponent(markup)}`);
  await sees(page, "there is no node");
  assert.equal(await page.locator("main img").count(), 0);
});

step("disk groups", async () => {
  await page.getByRole("link", { name: "Storage" }).click();
  await page.getByRole("link", { name: "data", exact: true }).click();
  await sees(page, "db · copy 1");
  await page.getByRole("progressbar", { name: "copy data/archive" }).waitFor();
  await inspect(page, "disks");
  const archive = page.getByRole("row", { name: /^archive / });
  await act("Snapshot", { within: archive, fields: { Name: "monday" }, command: "n3# holdfast snapshot create" });
  await close();
  await page.getByRole("row", { name: /^archive.monday ready/ }).waitFor();
});

step("the map", async () => {
  await page.getByRole("link", { name: "Map" }).click();
  await button(page, /^n1 \d groups?/).click();
  await sees(page, "If node n1 fails");
  await button(page, /^shop on n1 Moves/).click();
  await button(page, /^shop-data resource/).click();
  await sees(page, "If resource shop-data fails");
  await inspect(page, "map");
});

step("replicas", async () => {
  await page.getByRole("link", { name: "Replicas" }).click();
  await page.getByRole("row", { name: /^west secondary replicating/ }).waitFor();
  await page.getByRole("progressbar", { name: "Log" }).first().waitFor();
  await inspect(page, "replicas");
});

step("quorum, with curves", async () => {
  await page.getByRole("link", { name: "Quorum" }).click();
  await sees(page, "The cluster has 3 votes, and decides with 2.");
  await page.getByRole("img", { name: /^Members: between/ }).waitFor();
  await inspect(page, "quorum");
});

step("the configuration shows faults and differences first", async () => {
  await page.getByRole("link", { name: "Configuration" }).click();
  const editor = page.getByLabel("Documents");
  const text = await editor.inputValue();
  assert(!text.includes("tiger"), "a secret is shown");
  await inspect(page, "config");
  await editor.fill(text.replace("systemList", "sytsemList"));
  await button(page, "Review the changes").click();
  await sees(page.getByRole("alert").last(), /sytsemList.*line \d+/);
  const without = text
    .split("---\n")
    .filter((d) => !d.includes("name: extra\n"))
    .join("---\n");
  await editor.fill(without.replace("owner: sales", "owner: support"));
  await button(page, "Review the changes").click();
  await sees(dialog.locator("ins"), "support");
  await inspect(page, "diff");
  await button(dialog, "Cancel").click();
  await act("Apply", { begin: "Review the changes", type: given("CLUSTER") });
  assert.doesNotMatch(await on("n1", "export"), /extra|sales/);
  await undo("Apply");
  await close();
  assert.match(await on("n1", "export"), /name: extra.*tiger/s);
  await editor.fill(text.replace("owner: sales", "owner: support"));
  await on("n1", "group", "freeze", "extra");
  await go(page, "quorum");
  await editor.waitFor({ state: "detached" });
  await go(page, "config");
  await sees(page, "Somebody has changed the configuration");
  await button(page, "Review the changes").click();
  await sees(dialog, "Somebody has changed the configuration");
  assert(await button(dialog, "Apply").isDisabled());
  await button(dialog, "Cancel").click();
  await button(page, "Discard").click();
});

step("the page outlives the node that has served it", async () => {
  await go(page, "");
  await page.evaluate(() => Object.assign(window, { notReloaded: true }));
  await lab("kill", "n3");
  await sees(page, /n3 could not go on serving this page, so n[12] has taken over/);
  await page.getByRole("columnheader", { name: /^n3 Lost/ }).waitFor();
  await inspect(page, "lost");
  assert(await page.evaluate(() => "notReloaded" in window));
  await go(page, "group/reports");
  await sees(page, /not proven to be off|confirm-down/);
  await go(page, "node/n3");
  await act("Confirm down", { type: "n3" });
  await close();
  await go(page, "group/reports");
  await runs(page, "reports", "n[12]");
});

step("events are searched and played back", async () => {
  await page.getByRole("link", { name: "Events" }).click();
  await page.getByRole("searchbox").fill("began to switch");
  await sees(page, `reason ${markup}`);
  await page.getByRole("searchbox").fill("group.online shop");
  await sees(page, /^[4-9] of \d+ events/);
  await page.getByLabel("Moment").fill("0");
  await page.getByRole("row", { name: "shop Online Offline Offline" }).waitFor();
  await button(page, "Later").click();
  await page.getByRole("row", { name: "shop Offline Offline Online" }).waitFor();
  await button(page, "Play").click();
  await page.locator(".events li:first-child [aria-current=true]").waitFor();
  await button(page, "Back to now").click();
  await page.getByRole("searchbox").fill("");
  await page.getByLabel("At least").selectOption("Error");
  await page.getByRole("link", { name: /n3 was evicted/ }).click();
  await page.getByLabel("At least").selectOption("Information");
  await page.getByRole("row", { name: "reports Offline Offline Unknown" }).waitFor();
  await inspect(page, "events");
});

step("a node is stopped, and the session ends", async () => {
  const other = (await page.getByText("Live from n1").count()) ? "n2" : "n1";
  await go(page, `node/${other}`);
  await act("Stop", { type: other });
  await close();
  await button(page, "Sign out").click();
  await page.getByLabel("Password").waitFor();
});
