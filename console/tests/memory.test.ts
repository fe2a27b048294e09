// The ways to sign in, faults, and large clusters. TestBrowser in internal/node/console serves a node in memory.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Locator } from "playwright-core";
import { button, given, go, inspect, open, sees } from "./browser.js";

const address = given("SMALL");
const control = (path: string) => fetch(`${given("CONTROL")}/${path}`).then((answer) => answer.text());

test("OpenID Connect", async () => {
  const page = await open(address);
  await page.getByRole("link", { name: "Sign in with OpenID Connect" }).click();
  await sees(page.locator("footer"), "user alice");
  await button(page, "Sign out").click();
  await page.getByLabel("Password").waitFor();
  await page.context().close();
});

test("a client certificate", async () => {
  const [certPath, keyPath] = [`${given("CLIENT")}/client.pem`, `${given("CLIENT")}/client.key`];
  const page = await open(address, { clientCertificates: [{ origin: address, certPath, keyPath }] });
  await button(page, "Continue as alice, by certificate").click();
  await sees(page.locator("footer"), "user alice");
  await page.context().close();
});

/** Whether all of an element is on the screen, and nothing covers or clips its corners. */
const isWhole = (element: Locator) =>
  element.evaluate((e) => {
    const { left, top, right, bottom } = e.getBoundingClientRect();
    const corners = [document.elementFromPoint(left + 6, top + 6), document.elementFromPoint(right - 6, bottom - 6)];
    return corners.every((found) => e.contains(found));
  });

test("two nodes with 50 groups: the map, a long dialog, and what is no longer known", async () => {
  const page = await open(`${given("MEDIUM")}/#ticket=${await control("medium-ticket")}`);
  const look = async (place: string, name: string) => {
    if (!process.env.SCREENSHOTS) return;
    await go(page, place);
    await inspect(page, name);
  };
  await sees(page.locator(".verdict.warn"), "the next node failure stops all groups");
  await sees(page.locator("header.top"), "At risk");
  for (const place of ["", "group/g0001", "node/n2", "quorum", "config"]) await look(place, `50-${place.slice(0, 4)}`);

  await go(page, "map");
  const boxes = page.locator(".box");
  await boxes.nth(51).waitFor();
  for (const box of [boxes.first(), boxes.nth(49), boxes.last()]) assert(await isWhole(box));
  const width = async () => (await boxes.first().boundingBox())?.width ?? 0;
  const fitted = await width();
  assert(fitted > 140, `a box is ${fitted} pixels wide`);
  await inspect(page, "50-map");
  await button(page, "Zoom in").click({ clickCount: 3 });
  assert((await width()) > 1.5 * fitted);
  const left = async () => (await boxes.first().boundingBox())?.x ?? 0;
  const before = await left();
  await page.mouse.move(300, 400);
  await page.mouse.down();
  await page.mouse.move(400, 400, { steps: 4 });
  await page.mouse.up();
  assert.equal(Math.round((await left()) - before), 100);
  assert.match(page.url(), /#\/map$/, "a drag has opened a service");
  await button(page, "Fit").click();
  await button(page, /^g0001 /).click();
  await button(page, /^r0 resource/).waitFor();

  await go(page, "node/n1");
  await button(page, "Stop").click();
  await sees(page.getByRole("dialog"), /offline g\d+ on n1/);
  for (const size of [
    { width: 1400, height: 900 },
    { width: 360, height: 640 },
    { width: 1200, height: 760 },
  ]) {
    await page.setViewportSize(size);
    assert(await isWhole(page.getByLabel("Type n1 to confirm")), `hidden at ${size.width}`);
    assert(await isWhole(button(page.getByRole("dialog"), "Stop")));
  }
  await look("node/n1", "50-stop");
  await page.keyboard.press("Escape");

  await control("migrate");
  await go(page, "");
  await sees(page.getByRole("group", { name: "Under way" }), "is being moved");
  assert.equal(await page.getByRole("group", { name: "Needs attention" }).count(), 0);

  await control("isolate");
  await page.getByRole("row", { name: /^g0002 Unknown Offline Was online$/ }).waitFor();
  await go(page, "node/n2");
  await page.getByRole("row", { name: /^n2 net1 Down \S+ – silent for/ }).waitFor();
  await go(page, "group/g0001");
  await button(page, /^r0 .*Offline/).waitFor();
  await sees(page, "g0001 is offline on n1");
  assert(await button(page, "Freeze").isDisabled());
  assert.doesNotMatch(await page.locator("main .beside").innerText(), /\bOnline|is online/);
  for (const place of ["", "group/g0001", "node/n2", "quorum", "map"]) await look(place, `alone-${place.slice(0, 4)}`);

  await go(page, "quorum");
  await sees(page, "This node has no quorum.");
  await page.route("**/*.QuorumService/Show", (route) => route.abort());
  await control("touch");
  await sees(page, /^This is of .* The node has not answered since/);
  await page.context().close();
});

test("64 nodes and 1,000 groups, one of them named with markup", async () => {
  const page = await open(`${given("LARGE")}/#ticket=${await control("ticket")}`);
  await sees(page, "of 1000");
  await inspect(page, "large");
  await page.getByRole("searchbox").fill("<");
  await page
    .getByRole("link", { name: given("MARKUP") })
    .last()
    .click();
  await page.getByRole("heading", { name: given("MARKUP"), level: 1 }).waitFor();
  await sees(page, `${given("MARKUP")} is online on`);
  assert.equal(await page.locator("main img").count(), 0);

  await go(page, "");
  await page.getByRole("searchbox").fill("g0999");
  await page.getByRole("row", { name: /^g0999 Online/ }).waitFor();
  await control("move");
  await page.getByRole("row", { name: /^g0999 Offline Online/ }).waitFor();

  await control("cut");
  await sees(page, "The connection is lost.");
  await control("heal");
  await page.getByText("The connection is lost.").waitFor({ state: "detached" });
  await page.setViewportSize({ width: 3840, height: 2160 });
  await page.getByRole("columnheader", { name: /^n64/ }).waitFor();
  await page.context().close();
});
