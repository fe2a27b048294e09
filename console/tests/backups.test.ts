// A service's backups in the browser, with a directory as the repository.
// TestConsoleBackups in internal/lab makes the nodes, and the service shop with space from the pool of n1 and n2.
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { acting, lab, markup, on } from "./acting.js";
import { button, given, go, inspect, open, sees } from "./browser.js";

const shell = (node: string, script: string) =>
  lab("exec", node, "--", "sh", "-ec", `cd ${given("DIR")}\nholdfast() { ${given("HOLDFAST")} "$@"; }\n${script}`);
const backupsOn = (page: Page) => page.getByRole("group", { name: "Backups", exact: true });

/** n3 has none of the disks, so it passes all on. */
async function openShop() {
  const page = await open(await on("n3", "console"));
  await sees(page, "Live from n3");
  await go(page, "service/shop");
  return page;
}

async function sql(service: string, query: string) {
  const login = /psql .*/.exec(await on("n1", "service", "show", service, "--password"))?.[0];
  return shell("n3", `${login} -Atc "${query}"`);
}

const page = await openShop();
const { step, act, close, finish, refused } = acting(page);
const card = backupsOn(page);
const listOn = (where: Page) => backupsOn(where).getByRole("group", { name: "Repository" }).locator("tbody tr");
const workOn = (where: Page) => backupsOn(where).getByRole("group", { name: "Recent work" }).locator("tbody tr");
const [listed, work] = [listOn(page), workOn(page)];
const idle = () => card.getByText("Under way").waitFor({ state: "detached" });
const restore = "Restore as copy";
const copy = { "Name of the copy": "shop-restored", "Address of the copy": "10.77.1.151/24" };

step("a schedule shows its first backup and its drill", async () => {
  await sees(card, "It has no backups.");
  await sql("shop", "CREATE TABLE orders AS SELECT generate_series(1, 1000) AS n");
  await shell("n1", "holdfast service set shop --backup repo --key-file key --at 02:00 --keep 7d");
  await sees(card, "daily at 02:00");
  await sees(card, /^Can be restored$/);
  await sees(card, /ago, .*: backup \w+ was read in .* shop has started/);
  await sees(listed.first(), "Good");
  await idle();
});

step("a backup is taken now", async () => {
  await sql("shop", "INSERT INTO orders VALUES (1001)");
  await act("Back up now", { preview: "keeps 7d", command: /^n[12]# holdfast backup run shop$/ });
  await close();
  await listed.nth(1).waitFor();
  await sees(work.first(), /^backup \w+ of shop is complete$/);
  await sees(card, /^Can be restored$/);
  await finish("Drill now");
  await sees(work.first(), /^backup \w+ was read in/);
  await inspect(page, "backups");
});

step("a restore takes nothing that is in use", async () => {
  await sql("shop", "DROP TABLE orders");
  const refuses = (other: object, preview: string) =>
    refused(restore, { within: listed.first(), fields: { ...copy, ...other }, preview });
  await refuses({ "Name of the copy": "shop" }, "overwrites nothing");
  await refuses({ "Name of the copy": "cvm" }, "overwrites nothing");
  await refuses({ "Name of the copy": markup }, "can't name a service");
  await refuses({ "Address of the copy": "10.77.1.150/24" }, "is the address of group shop");
});

step("a restore outlives its tab, and an interrupted one is not complete", async () => {
  await shell("n1", "holdfast service set shop --bandwidth 50k");
  const tab = await openShop();
  const way = { within: listOn(tab).first(), fields: copy, preview: "keeps the name shop", picture: "backup-restore" };
  await acting(tab).act(restore, { ...way, end: "restore of data: read" });
  await tab.context().close();
  await sees(work.first(), /^restore of data: read/);
  await inspect(page, "backups-restoring");
  await finish("Cancel the work", { within: work.first() });
  await sees(work.first(), /^cancelled/);
  assert.doesNotMatch(await on("n1", "group", "list"), /shop-restored/);
});

step("the same restore brings the table back, beside the original", async () => {
  await shell("n1", "holdfast service set shop --bandwidth 1G");
  await finish(restore, { within: listed.first(), fields: copy });
  await sees(work.first(), /^shop-restored runs with the data of backup/);
  assert.equal(await sql("shop-restored", "SELECT count(*) FROM orders"), "1001");
  assert.equal(await sql("shop", "SELECT count(*) FROM pg_tables WHERE tablename = 'orders'"), "0");
  assert.match(await on("n1", "events"), /restored? backup \w+ of the service shop as shop-restored/);
  await refused(restore, { within: listed.last(), fields: copy, preview: "overwrites nothing" });
  await go(page, "service/shop-restored");
  await sees(page, "psql postgresql://shop:PASSWORD@10.77.1.151:5432/shop");
  await refused("New password", { preview: "was restored from shop" });
  await go(page, "service/shop");
});

step("a restore that has lost its node is not complete, and is finished later", async () => {
  const fields = { "Name of the copy": "shop-second", "Address of the copy": "10.77.1.153/24" };
  await shell("n1", "holdfast service set shop --bandwidth 50k");
  await act(restore, { within: listed.first(), fields, end: "restore of data: read" });
  await close();
  await lab("kill", "n1");
  await sees(work.first(), "node n1 has left during it");
  await sees(work.first(), "Failed");
  assert.doesNotMatch(await on("n2", "group", "list"), /shop-second/);
  await lab("start", "n1");
  await sees(page, "Survives loss of n2");
  await sees(page, "2 of 2 copies");
  await shell("n2", "holdfast service set shop --bandwidth 1G");
  await finish(restore, { within: listed.first(), fields, preview: "was interrupted" });
  assert.equal(await sql("shop-second", "SELECT count(*) FROM orders"), "1001");
});

step("an operator sees the backups, and can't act on them", async () => {
  await shell("n1", "holdfast user add carol --role operator; echo a-long-password >carol");
  await shell("n1", "holdfast user password carol --password-file carol");
  const other = await open(`${new URL(page.url()).origin}/#/service/shop`);
  await other.getByLabel("User").fill("carol");
  await other.getByLabel("Password").fill("a-long-password");
  await button(other, "Sign in").click();
  await sees(listOn(other).first(), "Good");
  assert.equal(await backupsOn(other).getByRole("button").count(), 0);
  await other.context().close();
});

step("a repository that is away or damaged is not called good", async () => {
  await shell("n1", "mv key away");
  await page.reload();
  await sees(card, "the key of the backups can't be read");
  await sees(card, "Not confirmed by the repository");
  await act("Back up now", { end: "the key of the backups can't be read" });
  await close();
  await sees(card, "The last backup has had trouble");
  await shell("n1", "mv away key; rm -r repo/packs/*; ! holdfast backup verify repo --key-file key");
  await page.reload();
  await sees(listed.first(), "Damaged");
  await sees(card, "No proof that it can be restored");
  assert.equal(await button(card, restore).count(), 0);
  await inspect(page, "backups-damaged");
});

step("the backups of a stopped service are there", async () => {
  await act("Back up now", { end: /backup \w+ of shop is complete/ });
  await close();
  await on("n1", "group", "offline", "shop");
  await page.reload();
  await sees(card, "No node serves its disks");
  const fields = { "Name of the copy": "shop-third", "Address of the copy": "10.77.1.152/24" };
  await finish(restore, { within: listed.first(), fields });
  assert.equal(await sql("shop-third", "SELECT 1"), "1");
  await shell("n1", "holdfast backup restore repo --key-file key --service --name byhand --address 10.77.1.154/24");
  assert.equal(await sql("byhand", "SELECT 1"), "1");
});
