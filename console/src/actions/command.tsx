// Actions that a node carries out by running the very command that the dialog shows.
import type { CallOptions } from "@connectrpc/connect";
import { type Api, onNode } from "../api";
import { Output } from "../parts/basics";
import { t } from "../text";
import type { Action, Progress, Values } from "./action";

interface Command extends Pick<Action, "words" | "name" | "note" | "dangerous" | "fields"> {
  command: (v: Values) => string[];
  node: (v: Values) => string;
  /** How a dry run that succeeds tells of harm. The console then sends nothing. */
  risks?: RegExp;
  /** Work that goes on beside the command or after it. Undefined: there is none. */
  work?: (api: Api, v: Values, o: CallOptions) => Promise<Pick<Progress, "view" | "part"> | undefined>;
}

function previewOf(c: Command): Action["preview"] {
  return async (api, v, o) => {
    const { result } = await api.machine.previewCommand({ arguments: c.command(v) }, onNode(c.node(v), o));
    const refused = result?.exitStatus !== 0 || c.risks?.test(result.output);
    return { view: <Output text={result?.output} bad={refused} />, refused };
  };
}

async function progressOf(c: Command, id: string, api: Api, v: Values, o: CallOptions): Promise<Progress> {
  const node = c.node(v);
  const { result } = await api.machine.getCommand({ id }, onNode(node, o));
  const output = <Output text={result?.output} />;
  if (!result?.running && result?.exitStatus !== 0) return { state: "failed", text: t.action.failed, view: output };
  // While the command runs, what it works on may not be there yet.
  const work = await c.work?.(api, v, o).catch((error) => (result.running ? undefined : Promise.reject(error)));
  const view = (
    <>
      {output}
      {work?.view}
    </>
  );
  if (result.running) {
    const cancel = (to: Api, how: CallOptions) => to.machine.interruptCommand({ id }, onNode(node, how));
    return { state: "running", view, part: work?.part, cancel, cancelNote: t.action.cancels.command };
  }
  return work ? { state: "running", text: t.action.goesOn, view, part: work.part } : { state: "done", view };
}

export const commanded = (c: Command): Action => ({
  ...c,
  local: true,
  previewEveryMs: 10_000,
  preview: previewOf(c),
  async run(api, v, o) {
    const { id } = await api.machine.startCommand({ arguments: c.command(v) }, onNode(c.node(v), o));
    return { follow: (to, how) => progressOf(c, id, to, v, how) };
  },
});
