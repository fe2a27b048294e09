// The ways to sign in, and the largest cluster. TestBrowser in internal/node/console serves a node in memory.
import assert from "node:assert/strict";
import { test } from "node:test";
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
