// The actions on storage and replicas, guests and logs. TestConsoleActions in internal/lab makes three real nodes.
import assert from "node:assert/strict";
import { acting, lab, markup, on } from "./acting.js";
import { button, given, go, inspect, open, sees } from "./browser.js";

const page = await open(await on("n1", "console"));
await sees(page, "Live from n1");
const { dialog, step, act, close, finish, refused } = acting(page);
const group = (name: string | RegExp) => page.getByRole("group", { name, exact: true }).first();
const row = (name: string) => page.getByRole("row", { name: new RegExp(`^${name} `) });
const shell = (node: string, script: string) => lab("exec", node, "--", "sh", "-c", script);
const dir = given("DIR");

async function device(name: string) {
  await shell("n1", `truncate -s 1500M ${dir}/${name}`);
  return `${dir}/${name}`;
}

step("a shared disk group is made from the disks of two nodes", async () => {
  await go(page, "storage");
  const fields = { Name: "data", "Node with the device": "n2", Device: await device("d2") };
  await finish("Create disk group", {
    fields,
    preview: "would be disk data01 of data",
    command: /^n2# holdfast dg create data \S+ --init --shared$/,
  });
  await page.getByRole("link", { name: "data", exact: true }).click();
  await shell("n1", `truncate -s 300M ${dir}/used && mkfs.ext4 -q ${dir}/used`);
  await refused("Add disk", { fields: { Device: `${dir}/used` }, preview: /something on it already: an ext/ });
  await finish("Add disk", {
    fields: { "Node with the device": "n1", Device: await device("d1") },
    preview: /n1:\S+ would be disk data02/,
    picture: "add-disk",
  });
  await group("data02").waitFor();
});

step("a volume has its dry run, and bad names stay text", async () => {
  await refused("Create volume", { fields: { Name: "db", Size: "10T" }, preview: /HF\d+|room|space/ });
  await refused("Create volume", {
    fields: { Name: markup, Size: "1M" },
    preview: /HF\d+|name/,
    command: "'data/<img",
  });
  assert.equal(await page.locator("main img, dialog img").count(), 0);
  await finish("Create volume", {
    fields: { Name: "db", Size: "64M" },
    preview: "would be a mirror volume",
    command: "holdfast volume create data/db --size=64M --mirrors=2",
    picture: "create-volume",
  });
  assert.match(await on("n1", "events"), /began to create the volume data\/db .*reason <img/);
});

const mounted = (script: string) =>
  shell("n2", `mkdir -p /run/db && mount /dev/holdfast/data/db /run/db && (${script}); umount /run/db`);

step("a volume grows with its file system, and a snapshot is restored", async () => {
  await on("n2", "volume", "attach", "data/db");
  await shell("n2", "mkfs.ext4 -q /dev/holdfast/data/db");
  await mounted("echo monday > /run/db/day");
  await finish("Grow", {
    within: row("db"),
    fields: { "Grow by": "32M", "Grow its file system": true },
    preview: "would grow from 64 MiB to 96 MiB",
    end: /ext4, 96/,
  });
  await finish("Snapshot", { within: row("db"), fields: { Name: "monday" }, preview: "data/db.monday would be taken" });
  await mounted("echo tuesday > /run/db/day");
  await finish("Restore", { within: row("db.monday"), type: "data/db.monday", picture: "restore" });
  assert.equal(await mounted("cat /run/db/day"), "monday");
  await inspect(page, "disk-group");
  await finish("Delete", { within: row("db.monday"), type: "data/db.monday", preview: "would be deleted" });
  await row("db.monday").waitFor({ state: "detached" });
  await finish("Scrub", { within: row("db"), preview: "would be scrubbed" });
});

step("a disk is replaced, and another one is removed", async () => {
  const fields = { "Node with the device": "n1", Device: await device("d1b") };
  await finish("Replace", {
    within: group("data02"),
    fields,
    preview: "data/db would be copied to data02",
    picture: "replace-disk",
    type: "data/data02",
  });
  await sees(group("data02"), "d1b");
  await finish("Add disk", { fields: { "Node with the device": "n3", Device: await device("d3") } });
  await finish("Remove", { within: group("data02"), type: "data/data02" });
  await group("data02").waitFor({ state: "detached" });
});

step("a long copy has a bar, and is paused, resumed and aborted", async () => {
  await finish("Create volume", { fields: { Name: "slow", Size: "64M", Copies: "1" } });
  await on("n2", "volume", "attach", "data/slow");
  await shell("n2", "dd if=/dev/urandom of=/dev/holdfast/data/slow bs=1M count=48 conv=fsync status=none");
  await on("n2", "volume", "set", "data/slow", "--copy-rate", "256K");
  await act("Add copy", { within: row("slow"), preview: "data/slow would be copied", end: "Its work goes on" });
  await dialog.getByRole("progressbar", { name: "copy data/slow" }).waitFor();
  await inspect(page, "copying");
  await finish("Pause", { within: dialog, preview: "its copying would pause" });
  await finish("Resume", { within: group(/^copy:/) });
  await finish("Abort", { within: group(/^copy:/), preview: "would go out of service" });
  await sees(page, "Nothing is being copied");
  await go(page, "");
  await sees(page.getByRole("listitem").filter({ hasText: "slow: " }), "data");
  await go(page, "storage/data");
});

step("a cluster file system is made, grown and restored", async () => {
  const fields = { Name: "home", Size: "300M", "Mount point": "/run/home" };
  await refused("Create file system", { fields: { ...fields, Size: "9T" }, preview: /HF\d+|room|space/ });
  await finish("Create file system", { fields, preview: "would be a mirror volume" });
  await shell("n3", "echo monday > /run/home/day");
  await sees(row("home"), "/run/home on n1, n2, n3");
  await finish("Grow", {
    within: row("home"),
    fields: { "Grow by": "64M" },
    preview: "to 364 MiB",
    command: "fs grow data/home +64M",
  });
  await finish("Snapshot", { within: row("home"), fields: { Name: "monday" }, command: "fs checkpoint create" });
  await shell("n3", "echo tuesday > /run/home/day");
  await refused("Restore", { within: row("home.monday"), type: "data/home.monday", preview: "is in use on node" });
  await finish("Unmount", { within: row("home"), type: "data/home", preview: "n3 would unmount /run/home" });
  await finish("Restore", { within: row("home.monday"), type: "data/home.monday" });
  await finish("Mount", { within: row("home"), preview: "n3 would mount /run/home" });
  assert.equal(await shell("n1", "cat /run/home/day"), "monday");
  await go(page, "map/group:fs-data-home");
  await button(page, /^data\/data01 disk/).waitFor();
  await inspect(page, "map-of-file-system");
});

step("a replica is made, paused, migrated and taken over", async () => {
  await on("n2", "dg", "create", "near", "--init", await device("near"));
  await on("n3", "dg", "create", "far", "--init", await device("far"));
  await on("n2", "volume", "create", "near/logs", "--size", "32M");
  const pair = (name: string, node: string) => `${given("HOLDFAST")} replica pair ${name} --address ${given(node)}`;
  await shell("n2", `${pair("near", "N2")} --name east > ${dir}/token`);
  await shell("n3", `${pair("far", "N3")} --name west --token-file ${dir}/token`);
  await go(page, "storage");
  await page.getByRole("link", { name: "near", exact: true }).click();
  await finish("Replicate", { within: row("logs"), command: "--to=west", preview: /logs\.srl/ });
  await go(page, "replicas");
  const [near, far] = [group("near/logs"), group("far/logs")];
  await finish("Pause", { within: near, preview: "The link to site west would pause" });
  await sees(near, /^paused$/);
  await refused("Migrate", { within: near, preview: "west can't take the role" });
  await finish("Resume", { within: near, preview: "would go on" });
  await sees(near, /^replicating$/);
  await refused("Take over", { within: far, preview: /HF\d+|migrate/ });
  await finish("Migrate", { within: near, preview: "Site west would become the Primary" });
  await far.getByRole("row", { name: /^west \(on n3\) primary/ }).waitFor();
  await inspect(page, "replica-roles");
  await on("n3", "dg", "deport", "far");
  await near.getByRole("row", { name: /^west .*disconnected.* Unknown/ }).waitFor();
  await finish("Take over", {
    within: near,
    type: "near/logs",
    preview: "becomes the Primary here",
    picture: "takeover",
  });
  await near.getByRole("row", { name: /^east \(on n2\) primary/ }).waitFor();
});

step("a service is made by a recipe, tested and deleted", async () => {
  await go(page, "");
  const disks = `n1:${await device("s1")} n2:${await device("s2")}`;
  const fields = { Recipe: "postgresql", Name: markup, Address: "10.77.1.150/24", Disks: disks };
  await refused("Create service", { fields, preview: /<img/ });
  await inspect(page, "overview-with-recipes");
  for (const node of ["n1", "n2", "n3"]) await shell(node, "mount -t tmpfs tmpfs /var/lib/postgresql");
  const shop = { ...fields, Name: "shop", Size: "200M", Directory: "/run/shop" };
  await act("Create service", {
    fields: shop,
    command: "holdfast service create",
    type: "shop",
    typeIfAsked: true,
    end: "Cancel the work",
    picture: "create-service",
  });
  await button(dialog, "Cancel the work").click();
  await sees(dialog, /cancelled/);
  await inspect(page, "service-cancelled");
  await close();

  await act("Create service", { fields: shop, type: "shop", typeIfAsked: true });
  await inspect(page, "service-made");
  const client = await dialog.locator("pre").first().innerText();
  await close();
  await shell("n3", `${client} -c "CREATE TABLE orders AS SELECT 'gloves' AS item"`);
  await go(page, "service/shop");
  await act("Test service");
  await inspect(page, "service-test");
  await close();
  assert.match(await shell("n3", `${client} -c "SELECT * FROM orders"`), /gloves/);

  await go(page, "storage/shop");
  await finish("Snapshot", { within: row("data"), fields: { Name: "monday" } });
  await shell("n3", `${client} -c "DROP TABLE orders"`);
  await go(page, "group/shop");
  for (const resource of ["shop-server", "shop-files"]) {
    await button(page, new RegExp(`^${resource}`)).click();
    await finish("Stop resource", { type: resource, command: `resource offline ${resource}` });
  }
  await go(page, "storage/shop");
  await finish("Restore", { within: row("data.monday"), type: "shop/data.monday" });
  await finish("Delete", { within: row("data.monday"), type: "shop/data.monday" });
  const undo = /data\.undo-\w+/.exec(await on("n1", "snapshot", "list"))?.[0] ?? "";
  await finish("Delete", { within: row(undo), type: `shop/${undo}` });
  await go(page, "group/shop");
  await button(page, /^shop-files/).click();
  await finish("Start resource");
  await finish("Bring online");
  assert.match(await shell("n3", `${client} -c "SELECT * FROM orders"`), /gloves/);
  await page.getByRole("link", { name: "Part of the service shop" }).click();
  await finish("Delete service", { fields: { "Erase its data": true }, type: "shop" });
  assert.doesNotMatch(await on("n1", "status"), /shop/);
});

step("the editor suggests what the schema allows, and checks what is typed", async () => {
  await go(page, "config/talker");
  const [text, help] = [page.getByLabel("Documents"), group("What may stand here")];
  await text.fill("kind: Group\nname: talker\nsystemL");
  await button(help, "systemList").waitFor();
  await text.press("Control+Space");
  await text.pressSequentially("[n2]\nresources:\n- name: ip\n  type: IP\n  attributes:\n    ");
  await button(help, "Address").waitFor();
  assert.equal(await button(help, "PathName").count(), 0);
  await inspect(page, "editor");
  await button(help, "Address").click();
  assert.match(await text.inputValue(), /\nsystemList: \[n2\]\n.*\n {4}Address: $/s);
  await text.fill("kind: Group\nname: talker\nsistemList: [n2]\n");
  await help.getByRole("alert").getByText("sistemList").first().waitFor();
  await button(page, "Discard").click();
});

step("logs of another node stay text", async () => {
  await go(page, "group/talker");
  await button(page, /^talker-app/).click();
  await button(page, "Show the log").click();
  await sees(page.locator(".log"), "<img src=x> red PASSWORD=HIDDEN-SECRET");
  await inspect(page, "resource-log");
  await go(page, "node/n2");
  await button(page, "Show the log").click();
  await page.getByLabel("Find in the log").fill("daemon=vold");
  await sees(page.locator(".log"), "VolumeService/Create");
  await page.getByRole("progressbar", { name: "Memory" }).waitFor();
  await page.getByRole("row", { name: /^mail-vm [\d.]+ [\d.]+ MiB/ }).waitFor();
  await inspect(page, "node-usage");
});

step("a unit's log comes from the journal", async () => {
  const unit = "kind: Group\nname: unit\nautoStart: false\nsystemList: [n1]\nresources:\n";
  await shell(
    "n1",
    `printf '${unit}- {name: unit-app, type: SystemdUnit, attributes: {Unit: a.service}}' >${dir}/unit`,
  );
  await on("n1", "apply", "-f", `${dir}/unit`);
  await shell(
    "n1",
    `/lib/systemd/systemd-journald </dev/null >/dev/null 2>&1 &
    until [ -S /run/systemd/journal/socket ]; do sleep 0.1; done
    for u in a b; do printf 'MESSAGE=<b>unit %s\\nOBJECT_SYSTEMD_UNIT=%s.service' $u $u | logger --journald; done`,
  );
  await go(page, "group/unit");
  await button(page, /^unit-app/).click();
  await button(page, "Show the log").click();
  await sees(page.locator(".log"), "<b>unit a");
  assert.doesNotMatch(await page.locator(".log").innerText(), /unit b/);
});

step("a container shows what it uses", async () => {
  await go(page, "group/box");
  await sees(page, /^It uses [\d.]+ processors and [\d.]+ [KM]iB of n3/);
  assert.equal(await page.getByRole("link", { name: "Screen" }).count(), 0);
});

step("a machine's map has its mounts while no cluster answers", async () => {
  await on("n2", "dg", "create", "alone", "--init", await device("alone"));
  await on("n2", "volume", "create", "alone/files", "--size", "32M");
  await on("n2", "volume", "attach", "alone/files");
  const map = await shell(
    "n2",
    `mkfs.ext4 -q /dev/holdfast/alone/files && mount --mkdir /dev/holdfast/alone/files /run/files &&
    ${given("HOLDFAST")} map alone/files --api /run/holdfast/none.sock; umount /run/files`,
  );
  assert.match(map, /\/run\/files.*alone\/files.*alone01.*no cluster answers here/s);
});

async function viewer(link: string) {
  const [tab] = await Promise.all([
    page.context().waitForEvent("page"),
    page.getByRole("link", { name: link }).click(),
  ]);
  await tab.getByLabel("Reason").fill("a look");
  await button(tab, "Connect").click();
  return tab;
}

async function useGuest(name: string) {
  await go(page, `group/${name}`);
  await sees(page, `Guest ${name}-vm`);
  await sees(page, /^It uses [\d.]+ processors and/);
  await inspect(page, `guest-${name}`);
  const scripts = () => performance.getEntriesByType("resource").filter((e) => e.name.endsWith(".js")).length;
  assert.equal(await page.evaluate(scripts), 1, "the viewers' libraries are loaded too early");

  // The guest's disk writes each key from either side to both.
  const [serial, screen] = [await viewer("Serial console"), await viewer("Screen")];
  const pixels = () => screen.locator("canvas").evaluate((canvas: HTMLCanvasElement) => canvas.toDataURL());
  await screen.waitForFunction(() => document.querySelector("canvas")?.width === 720);
  await serial.locator(".xterm").click();
  const before = await pixels();
  await serial.keyboard.type("<b>hello");
  await sees(serial, "<b>hello");
  await screen.locator("canvas").click();
  await screen.keyboard.type("world");
  await sees(serial, "<b>helloworld");
  await screen.waitForFunction((old) => document.querySelector("canvas")?.toDataURL() !== old, before);
  await inspect(screen, `screen-${name}`);
  await inspect(serial, `serial-${name}`);
  const second = await viewer("Serial console");
  await sees(serial, "The connection has ended.");
  await second.locator(".xterm").click();
  await second.keyboard.type("again");
  await sees(second, "again");
  await Promise.all([serial, screen, second].map((tab) => tab.close()));
}

step("a guest on another node has a screen and a serial console", () => useGuest("mail"));
step("so has a domain of libvirt", () => useGuest("wiki"));

step("a migration is listed once, and is cancelled", async () => {
  await on("n1", "group", "migrate", "mail", "--to", "n3", "--no-wait");
  await go(page, "");
  await sees(group("Under way"), "is being moved");
  assert.equal(await page.getByText("is being moved from").and(page.locator(".line *")).count(), 1);
  await inspect(page, "migration");
  await go(page, "group/mail");
  await finish("Cancel migration", { end: "mail runs on n2." });
  await act("Migrate", { node: "n3", end: /is being moved/ });
  await button(dialog, "Cancel the work").click();
  await sees(dialog, "Cancelled.");
  await close();
  assert.match(await on("n1", "explain", "group", "mail"), /mail is online on n2/);
});

step("a switch that is cancelled during its stop brings the group back", async () => {
  await shell("n3", "touch /run/hold");
  await go(page, "group/slow");
  await act("Switch", { node: "n1", end: "slow stopping on n3" });
  await sees(dialog, "it is too late");
  await inspect(page, "switching");
  await close();
  await act("Cancel switch", { command: "holdfast operation cancel", end: "slow stopping on n3" });
  await shell("n3", "rm /run/hold");
  await sees(dialog, "slow starts again on n3");
  await inspect(page, "switch-cancelled");
  await close();
  await sees(page, /^slow is online on n3/);
});

step("an evacuation is cancelled, and another one ends", async () => {
  await go(page, "node/n2");
  await act("Evacuate", { end: "moving mail away from n2" });
  await button(dialog, "Cancel the work").click();
  await sees(dialog, "no further group leaves n2");
  await inspect(page, "evacuation-cancelled");
  await close();
  await go(page, "group/mail");
  await sees(page, /^mail is online on n2/);
  await button(page, "Cancel migration").waitFor({ state: "detached" });

  const { id } = JSON.parse(await on("n1", "node", "evacuate", "n2", "--no-wait", "-o", "json")) as { id: string };
  assert.match(await on("n1", "operation", "cancel", String(id)), /no further group leaves n2/);
  await on("n1", "group", "switch", "slow", "--to", "n1");
  await go(page, "node/n1");
  await finish("Evacuate", { preview: /online slow on n[23]/ });
});

step("an operator gets no storage actions, and no guest's keyboard", async () => {
  await on("n1", "user", "add", "olaf", "--role", "operator");
  await shell("n1", `echo a long password > ${dir}/password`);
  await on("n1", "user", "password", "olaf", "--password-file", `${dir}/password`);
  const other = await open(`${new URL(page.url()).origin}/#/storage/data`);
  await other.getByLabel("User").fill("olaf");
  await other.getByLabel("Password").fill("a long password");
  await button(other, "Sign in").click();
  await sees(other, "What lies where");
  assert.equal(await other.locator("main button").count(), 0);
  await other.goto(`${new URL(page.url()).origin}/guest#mail/mail-vm/screen`);
  await other.getByLabel("Reason").fill("a look");
  await button(other, "Connect").click();
  await sees(other, "needs the role administrator");
  await other.context().close();
});
