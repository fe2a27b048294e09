// A service's second month, all in the browser and under a client that commits.
// TestConsoleService in internal/lab makes the clusters east (n1, n2) and west (n3, n4), each node with an empty disk.
import assert from "node:assert/strict";
import { acting, lab, markup, on } from "./acting.js";
import { button, given, go, inspect, open, sees } from "./browser.js";

const page = await open(await on("n1", "console"));
await sees(page, "Live from n1");
const { dialog, step, act, close, finish, refused } = acting(page);
const card = (name: string) => page.getByRole("group", { name, exact: true }).first();
const row = (name: string) => page.getByRole("row", { name: new RegExp(`^${name} `) });
const shell = (node: string, script: string) => lab("exec", node, "--", "sh", "-ec", `cd ${given("DIR")}\n${script}`);

/** The client commits numbers with the login in that file, and notes each that was acknowledged. */
const client = `touch acked; (export PGCONNECT_TIMEOUT=2; i=0; while [ ! -e enough ]; do i=$((i+1))
  ! timeout 5 $(cat login) -qc "INSERT INTO orders VALUES ($i)" || echo $i >>acked; sleep 0.5
  done) >/dev/null 2>&1 </dev/null &`;

const sql = (query: string) => shell("n4", `$(cat login) -Atc "${query}"`);

/** Waits for one more commit, and looks for all. */
async function nothingIsLost() {
  const lost = `n=$(wc -l <acked); until [ "$(wc -l <acked)" -gt $n ]; do sleep 0.1; done; sort acked >wanted
    $(cat login) -Atc 'SELECT n FROM orders' >have; sort have | comm -23 wanted -`;
  assert.equal(await shell("n4", lost), "");
}

/** Gives the client the login that the service's page shows. */
async function takeLogin() {
  await button(page, "Show the password").click();
  const login = await page.locator(".login").filter({ hasNotText: "PASSWORD" }).innerText();
  await shell("n4", `echo '${login}' >login`);
  await button(page, "Hide the password").click();
  return login;
}

async function create(name: string, address: string) {
  await go(page, "");
  const fields = { Name: name, Address: address, Size: "128M", Directory: `/run/${name}`, version: given("VERSION") };
  await finish("Create service", { fields, type: name, typeIfAsked: true, picture: `create-${name}` });
}

step("disks for the pool are chosen from a list", async () => {
  await sees(page, "The cluster has no services yet.");
  await go(page, "storage");
  await finish("Add to pool", {
    disks: [/^n1:\/dev\/loop\d+ · .* · empty$/, /^n2:/],
    command: /^holdfast pool add n1:\S+ n2:\S+$/,
    picture: "pool-add",
  });
  await card("Pool")
    .getByRole("row", { name: /^n2:.* free/ })
    .waitFor();
});

step("the overview begins with the service", async () => {
  await create("shop", "10.77.1.150/24");
  await page.getByRole("row", { name: /^shop postgresql Online 10.77.1.150 n[12] \d+ % of 128 MiB/ }).waitFor();
  await sees(row("shop"), "2 of 2 copies");
  await sees(row("shop"), /^Survives loss of n[12]$/);
  assert.equal(await page.getByRole("link", { name: "cvm", exact: true }).count(), 0);
  await page.getByLabel("Show all groups").check();
  await page.getByRole("row", { name: "cvm Online Online" }).waitFor();
  await row("shop").getByRole("link", { name: "shop" }).first().click();
  await takeLogin();
  await sql("CREATE TABLE orders (n int)");
  await shell("n4", client);
  await nothingIsLost();
});

step("the first snapshot, and a schedule", async () => {
  await refused("Take snapshot", { fields: { Name: markup }, preview: /<img/ });
  await finish("Take snapshot", { fields: { Name: "monday" }, command: "holdfast service snapshot shop monday" });
  await sees(row("monday"), "ready");
  await refused("Add schedule", { fields: { "Snapshots to keep": "few" }, preview: "not a whole number" });
  await finish("Add schedule", { fields: { "Time zone": "Europe/Berlin" }, picture: "schedule" });
  await sees(card("Schedules"), "daily at 02:30 Europe/Berlin");
});

step("it grows when it is full", async () => {
  const { service } = JSON.parse(await on("n1", "service", "show", "shop", "-o", "json")) as {
    service: { node: string };
  };
  await shell(service.node, "fallocate -l $(($(df --output=avail /run/shop | tail -n 1) - 2048))K /run/shop/junk");
  await sees(card("Data"), /^9\d % of 128 MiB/);
  await inspect(page, "service-full");
  await refused("Grow", { fields: { "New size": "64M" }, preview: "would destroy data" });
  await refused("Grow", { fields: { "New size": "9T" }, preview: "holdfast pool add" });
  await finish("Grow", {
    fields: { "New size": "+192M" },
    command: "holdfast service grow shop +192M",
    picture: "grow",
  });
  await sees(card("Data"), /% of 320 MiB/);
  await nothingIsLost();
});

step("its address and its password change", async () => {
  await refused("Change", { preview: "nothing was changed" });
  await refused("Change", { fields: { Address: "10.77.1.3/24" }, preview: "is in use" });
  await finish("Change", {
    fields: { Address: "10.77.1.151/24" },
    preview: "Clients are interrupted.",
    command: /^holdfast service set shop --address=10.77.1.151\/24$/,
    picture: "change",
  });
  const before = await takeLogin();
  assert.match(before, /@10.77.1.151/);
  await finish("New password");
  assert.notEqual(await takeLogin(), before);
  await nothingIsLost();
});

step("a second service shares the disks and the port", async () => {
  await create("wiki", "10.77.1.152/24");
  await sees(row("wiki"), "2 of 2 copies");
  await go(page, "storage");
  await card("Pool")
    .getByRole("row", { name: /^n1:.* shop [\d.]+ MiB wiki [\d.]+ MiB/ })
    .waitFor();
  await inspect(page, "pool");
  await go(page, "storage/shop");
  await row("data").first().waitFor();
  assert.equal(await row("shop.cache").count(), 0);
  await inspect(page, "service-disks");
  await page.getByLabel("Show logs and caches").check();
  await row("shop.cache").waitFor();
  await nothingIsLost();
});

step("a dropped table comes back with its snapshot", async () => {
  await go(page, "service/wiki");
  const login = await on("n1", "service", "show", "wiki", "--password");
  const psql = /psql .*/.exec(login)?.[0] ?? "";
  await shell("n4", `${psql} -c "CREATE TABLE pages AS SELECT 'welcome'"`);
  await finish("Take snapshot", { fields: { Name: "good" } });
  await shell("n4", `${psql} -c "DROP TABLE pages"`);
  await finish("Restore", { within: row("good"), type: "wiki", picture: "service-restore" });
  assert.equal(await shell("n4", `${psql} -Atc "TABLE pages"`), "welcome");
  await finish("Delete", { within: row("good"), type: "good" });
  await row("good").waitFor({ state: "detached" });
});

step("PostgreSQL gets its next major version", async () => {
  await go(page, "service/shop");
  await refused("Upgrade", { fields: { "Major version": "99" }, preview: "PostgreSQL 99 is not installed" });
  // The machine has only one version.
  if (!process.env.MAJOR) return;
  await act("Upgrade", { fields: { "Major version": given("MAJOR") } });
  await inspect(page, "upgraded");
  await close();
  await row("before-\\S+").waitFor();
  await nothingIsLost();
  assert.match(await sql("SELECT version()"), new RegExp(`^PostgreSQL ${given("MAJOR")}`));
});

step("a second site protects it", async () => {
  await sees(card("Protection"), "holdfast site join");
  await shell("n1", `${given("HOLDFAST")} site join >token`);
  await shell("n3", `${given("HOLDFAST")} site join --token-file token`);
  await finish("Protect", {
    fields: { "Take over without a person": true },
    disks: [/^n3:/, /^n4:/],
    type: "shop",
    picture: "protect",
  });
  await sees(card("Protection"), "west can take over");
  await inspect(page, "service");
  await go(page, "");
  await sees(row("shop"), "west can take over");
  await sees(row("shop"), /^Last snapshot \d+ min ago$/);
  assert.equal(await page.getByRole("link", { name: "shop-replication", exact: true }).count(), 0);
  await inspect(page, "services");
  await nothingIsLost();
});

step("a user gets roles and a password, and sees only what they allow", async () => {
  await page.getByRole("link", { name: "Users" }).click();
  const fields = { Name: "carol", "Role in the cluster": "None", "Operator of": "shop" };
  await finish("Add user", { fields, command: "holdfast user add carol --role=operator --group=shop --only" });
  await sees(row("carol"), "shop: Operator");
  await refused("Add user", { fields, preview: "The user carol exists." });
  const password = " blanks count, too ";
  await finish("Set password", { fields: { Password: password } });
  await inspect(page, "users");

  const other = await open(`${new URL(page.url()).origin}/#/service/shop`);
  await other.getByLabel("User").fill("carol");
  await other.getByLabel("Password").fill(password);
  await button(other, "Sign in").click();
  await button(other, "Restart").waitFor();
  await sees(other, "2 of 2 copies");
  assert.equal(await button(other, /^(Grow|Show the password|Restore|Delete service)$/).count(), 0);
  await finish("Change roles", { fields: { "Role in the cluster": "Guest", "Operator of": "" } });
  await sees(row("carol"), "Guest");
  assert.doesNotMatch(await row("carol").innerText(), /Operator/);
  await finish("Delete", { type: "carol" });
  await sees(other, "Your session has ended.");
  await other.context().close();
});

step("the history shows a change, and takes it back", async () => {
  const group = "{kind: Group, name: extra, autoStart: false, systemList: [n1], owner: sales}";
  await shell("n1", `echo '${group}' | ${given("HOLDFAST")} apply -f -`);
  await go(page, "config");
  await page.getByRole("link", { name: "History" }).click();
  const [newest, before] = [page.locator("tbody tr").nth(0), page.locator("tbody tr").nth(1)];
  await sees(newest, /Added group extra/);
  await inspect(page, "history");
  await newest.getByRole("link").click();
  await sees(page.locator("ins"), "sales");
  await page.getByRole("link", { name: "All revisions" }).click();
  const revision = /\d+/.exec(await before.getByRole("link").innerText())?.[0];
  await finish("Go back", { within: before, type: revision, preview: /group extra/ });
  assert.doesNotMatch(await on("n1", "export"), /extra/);
});

step("after the loss of a node the overview claims no protection that is gone", async () => {
  await go(page, "");
  await lab("kill", "n2");
  for (const service of ["shop", "wiki"]) {
    await sees(row(service), "1 of 2 copies");
    await sees(row(service), "Stops if n1 fails");
  }
  await sees(page.getByRole("heading", { level: 1 }), /^all groups are online, but node n2 has failed/);
  await nothingIsLost();
  await inspect(page, "lost");
  await shell("n4", "touch enough");
  assert.equal(await dialog.count(), 0);
});
