// Actions that a node plans and carries out as an operation.
import { create, type DescMessage, type MessageInitShape } from "@bufbuild/protobuf";
import { type Any, anyPack, anyUnpack } from "@bufbuild/protobuf/wkt";
import type { CallOptions } from "@connectrpc/connect";
import { type Api, onNode } from "../api";
import { type Run, Run_State } from "../gen/runs_pb";
import { type ServiceChanges, ServiceChangesSchema } from "../gen/serviceruns_pb";
import { SiteOutcomeSchema } from "../gen/siteruns_pb";
import { Notice, Output } from "../parts/basics";
import { Steps } from "../parts/reports";
import { stepState } from "../states";
import { t } from "../text";
import type { Action, Preview, Progress, Values } from "./action";
import { operated } from "./groups";

interface Planned extends Pick<Action, "words" | "name" | "note" | "dangerous" | "fields" | "command"> {
  request: (v: Values, api: Api, o: CallOptions) => Any | Promise<Any>;
  /** The machine that does it. Unset: the cluster does, and any node can tell how far it is. */
  node?: (v: Values) => string;
  /** A person may accept the risks of its plan. Otherwise those need a shell. */
  risky?: boolean;
  /** Work that goes on beside the operation or after it. Undefined: there is none. */
  work?: (api: Api, v: Values, o: CallOptions) => Promise<Pick<Progress, "view" | "part"> | undefined>;
}

export const pack = <D extends DescMessage>(schema: D, fields: MessageInitShape<D>) =>
  anyPack(schema, create(schema, fields));

/** Bytes of "512M" or "1.5TiB". Never 0, which would ask for all the room there is. */
export function sizeOf(text: string): bigint {
  const [, number, unit] = /^\+?([\d.]+) *([KMGTP])?I?B?$/.exec(text.trim().toUpperCase()) ?? [];
  const size = Math.floor(Number(number) * 1024 ** (unit ? "KMGTP".indexOf(unit) + 1 : 0));
  if (!(size > 0 && size < 2 ** 62)) throw new Error(t.action.noSize(text));
  return BigInt(size);
}

const lines = (...all: (string | undefined)[]) => all.filter(Boolean).join("\n");

const whereOf = (p: Planned, v: Values, o: CallOptions) => (p.node ? onNode(p.node(v), o) : o);

/** The plan of an operation on a service. A person accepts its risks by typing the service's name. */
function changesPreview(run: Run, changes: ServiceChanges): Preview {
  const view = (
    <>
      {!changes.changed && <Notice tone="idle">{run.message}</Notice>}
      {changes.interrupts && <Notice tone="warn">{t.service.interrupts}</Notice>}
      <ol class="sentences">
        {changes.changes.map((step, i) => (
          <li key={i}>{step}</li>
        ))}
      </ol>
      <Output text={lines(...run.notes)} />
    </>
  );
  return { view, refused: !changes.changed, questions: run.risks.map((risk) => risk.message), consent: run.digest };
}

function previewOf(p: Planned): Action["preview"] {
  return async (api, v, o) => {
    const there = whereOf(p, v, o);
    const { run } = await api.runs.plan({ request: await p.request(v, api, there) }, there);
    const changes = run?.result && anyUnpack(run.result, ServiceChangesSchema);
    if (run && changes) return changesPreview(run, changes);
    const risks = run?.risks.map((risk) => risk.message) ?? [];
    const refused = risks.length > 0 && !p.risky;
    const text = lines(...risks, ...(run?.notes ?? []));
    return { view: <Output text={text} bad={refused} />, refused, consent: run?.digest };
  };
}

async function progressOf(p: Planned, id: string, api: Api, v: Values, o: CallOptions): Promise<Progress> {
  const { run } = await api.runs.get({ id }, whereOf(p, v, o));
  if (!run) return { state: "failed", text: t.action.failed };
  const said = lines(...run.notes, run.progress?.text, run.message, ...run.faults, run.nextStep);
  const output = (
    <>
      {!p.node && <Steps of={run.steps.map((step) => ({ title: step.title, state: stepState(step.state) }))} />}
      <Output text={said} />
    </>
  );
  if (run.state === Run_State.CANCELLED) return { state: "cancelled", view: output };
  if (run.state === Run_State.FAILED) return { state: "failed", text: t.action.failed, view: output };
  const start = run.result && anyUnpack(run.result, SiteOutcomeSchema)?.operation;
  if (start) return operated(start).follow(api, o);
  const running = run.state !== Run_State.DONE;
  // While it runs, what it works on may not be there yet.
  const work = await p.work?.(api, v, o).catch((error) => (running ? undefined : Promise.reject(error)));
  const view = (
    <>
      {output}
      {work?.view}
    </>
  );
  if (running) {
    const cancel = (to: Api, how: CallOptions) => to.runs.cancel({ id }, whereOf(p, v, how));
    const cancelNote = p.node ? t.action.cancels.command : t.action.cancels.service;
    return { state: "running", view, part: work?.part, cancel, cancelNote };
  }
  return work ? { state: "running", text: t.action.goesOn, view, part: work.part } : { state: "done", view };
}

export const planned = (p: Planned): Action => ({
  ...p,
  local: !!p.node,
  previewEveryMs: 10_000,
  preview: previewOf(p),
  async run(api, v, o, _, consent) {
    const there = whereOf(p, v, o);
    const { run } = await api.runs.start({ request: await p.request(v, api, there), consent }, there);
    return { follow: (to, how) => progressOf(p, run?.id ?? "", to, v, how) };
  },
});
