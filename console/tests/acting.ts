// What the tests on real nodes share: shells on the nodes, and the way through a dialog.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import type { Locator, Page } from "playwright-core";
import { button, given, inspect, sees } from "./browser.js";

export const lab = async (...args: string[]) =>
  (await promisify(execFile)(given("HOLDFAST"), ["lab", "--name", given("LAB"), ...args])).stdout.trim();
export const on = (node: string, ...args: string[]) => lab("exec", node, "--", given("HOLDFAST"), ...args);

export const markup = `<img src=x onerror="alert(1)"> & größer`;

export interface Way {
  /** The button that opens the dialog, and where it is. */
  begin?: string;
  within?: Locator;
  node?: string;
  /** By label. */
  fields?: Record<string, string | boolean>;
  /** They are ticked in the list of unused disks. */
  disks?: RegExp[];
  preview?: string | RegExp;
  command?: string | RegExp;
  /** The name of a picture of the preview. */
  picture?: string;
  type?: string;
  /** Whether the dialog asks for it depends on how far an earlier run has come. */
  typeIfAsked?: boolean;
  end?: string | RegExp;
}

export function acting(page: Page) {
  const dialog = page.getByRole("dialog");

  /** Steps build on each other, so those after a failure get little time. */
  function step(name: string, run: () => Promise<void>) {
    // STEPS chooses some, for work on the tests.
    if (!new RegExp(process.env.STEPS ?? "").test(name)) return;
    test(name, () =>
      run().catch(async (error: Error) => {
        const shown = await ((await dialog.count()) ? dialog : page.locator("body")).ariaSnapshot();
        page.context().setDefaultTimeout(10_000);
        await page.keyboard.press("Escape");
        throw new Error(`${error.message}\n${error.stack?.match(/\w+\.test\.js:\d+/g)}\n${shown.slice(0, 4000)}`);
      }),
    );
  }

  /** Opens the dialog of an action, and fills it in. */
  async function prepare(name: string, o: Way) {
    await button(o.within ?? page, o.begin ?? name).click();
    if (o.node) await dialog.getByRole("combobox").selectOption(o.node);
    for (const [label, value] of Object.entries(o.fields ?? {})) {
      const field = dialog.getByLabel(new RegExp(`^${label}`)).and(dialog.locator("input, select"));
      await field.evaluate((e) => e.closest("details")?.setAttribute("open", ""));
      if (typeof value === "boolean") await field.setChecked(value);
      else if (await field.evaluate((e) => e.tagName === "SELECT")) await field.selectOption(value);
      else await field.fill(value);
    }
    for (const disk of o.disks ?? []) await dialog.getByRole("checkbox", { name: disk }).check();
    if (o.preview) await sees(dialog, o.preview);
    if (o.command) await sees(dialog.getByRole("note"), o.command);
    await dialog.getByLabel("Reason").fill(markup);
  }

  /** Takes an action through its dialog, up to its end. */
  async function act(name: string, o: Way = {}) {
    await prepare(name, o);
    if (o.typeIfAsked) await dialog.getByText("The same by hand").waitFor();
    if (o.type && (!o.typeIfAsked || (await dialog.getByLabel("to confirm").count()))) {
      await dialog.getByLabel("to confirm").fill(`${o.type}x`);
      assert(await button(dialog, name).isDisabled());
      await dialog.getByLabel("to confirm").fill(o.type);
    }
    if (o.picture) await inspect(page, o.picture);
    await button(dialog, name).click();
    await sees(dialog, o.end ?? /^Done\./);
  }

  const close = () => button(dialog, "Close").click();
  return {
    dialog,
    step,
    act,
    close,
    undo: (name: string, o: Way = {}) => act(name, { ...o, begin: "Undo…", within: dialog }),
    /** Takes an action, and closes its dialog. */
    finish: (name: string, o: Way = {}) => act(name, o).then(close),
    /** The preview refuses, and nothing can be sent. */
    async refused(name: string, o: Way) {
      await prepare(name, o);
      if (o.type) await dialog.getByLabel("to confirm").fill(o.type);
      assert(await button(dialog, name).isDisabled());
      await button(dialog, "Cancel").click();
    },
  };
}
