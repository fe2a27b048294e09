// The actions on groups, nodes and the configuration: each with its simulation, its call and its way back.
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { CallOptions } from "@connectrpc/connect";
import type { Api } from "../api";
import {
  type Configuration,
  type Operation,
  OperationKind,
  OperationState,
  ResourceState,
  Role,
} from "../gen/objects_pb";
import * as pb from "../gen/services_pb";
import { live, may } from "../live";
import { Notice } from "../parts/basics";
import { Diff, Drill, Simulation } from "../parts/reports";
import { t } from "../text";
import { type Action, ended, type Field, flag, only, type Progress, type Run, type Values } from "./action";

type Step = NonNullable<MessageInitShape<typeof pb.SimulateStepSchema>["step"]>;

const a = t.action;
const placeOf = (group: string) => live.groups.get(group)?.node ?? "";

/** "" is the best node. */
const nodeField = (nodes: string[]) => () => [
  { key: "node", label: a.node, optional: true, options: nodes.map((n) => [n, n || a.best] as const) },
];

/** It takes along the groups that a dependency ties to this one. */
const propagateField = (initial: string): Field => ({ key: "propagate", label: a.propagate, tick: true, initial });
const propagates = (v: Values) => v("propagate") !== "";
const propagateFlag = (v: Values) => (propagates(v) ? ["--propagate"] : []);

const simulated = (step: (node: string, propagate: boolean) => Step): Pick<Action, "preview" | "urgent"> => ({
  urgent: true,
  preview: async (api, v, o) => ({
    view: <Simulation of={await api.simulate.simulate({ steps: [{ step: step(v("node"), propagates(v)) }] }, o)} />,
  }),
});

/** Operations of other kinds can't be cancelled. */
const cancelNotes: Partial<Record<OperationKind, string>> = {
  [OperationKind.GROUP_SWITCH]: a.cancels.switch,
  [OperationKind.GROUP_MIGRATE]: a.cancels.migrate,
  [OperationKind.NODE_EVACUATE]: a.cancels.evacuate,
};

/** A migration does not record that it was cancelled, so the page goes by what it has asked for. */
const cancelledHere = new Set<bigint>();

async function cancel(op: Operation, api: Api, o: CallOptions) {
  await api.operations.cancel({ id: op.id, group: op.group }, o);
  cancelledHere.add(op.id);
}

function outcomeOf(op?: Operation): Progress {
  if (op?.state !== OperationState.FAILED) return { state: "done", text: op?.message };
  return { state: op.cancelled || cancelledHere.has(op.id) ? "cancelled" : "failed", text: op.message };
}

/** Follows an operation by its number, so that another node can take over. at sends a call to its site. */
export const operated = (begun?: Operation, at = (o: CallOptions) => o): Run => ({
  async follow(api, o) {
    // A node that is stopped can't be asked about that.
    if (begun?.state !== OperationState.RUNNING) return outcomeOf(begun);
    const { operation: op, progress } = await api.operations.get({ id: begun.id }, at(o));
    if (op?.state !== OperationState.RUNNING) return outcomeOf(op);
    const cancelNote = op.propagate ? undefined : cancelNotes[op.kind];
    if (!cancelNote) return { state: "running", text: progress };
    return { state: "running", text: progress, cancel: (to, how) => cancel(op, to, how), cancelNote };
  },
});

/** Cancels the operation that runs for a group or a node, whoever has begun it. */
function cancelOperation(words: Action["words"], kind: OperationKind, name: string): Action | undefined {
  const op = live.status?.operations.find((x) => x.kind === kind && (x.group || x.node) === name && !x.propagate);
  if (!op) return undefined;
  return {
    words,
    name,
    note: cancelNotes[kind],
    command: () => ["operation", "cancel", String(op.id)],
    async run(api, _, o) {
      await cancel(op, api, o);
      return { follow: async (to, how) => ({ ...(await operated(op).follow(to, how)), cancel: undefined }) };
    },
  };
}

/** Makes the run of a call that may begin an operation. */
const calls =
  (
    call: (api: Api, v: Values, o: CallOptions) => Promise<{ $typeName: string; operation?: Operation }>,
    undo?: (v: Values) => Action,
  ): Action["run"] =>
  async (api, v, o) => ({ ...operated((await call(api, v, o)).operation), undo: undo && (() => undo(v)) });

function online(group: string, nodes: string[], propagated = ""): Action {
  return {
    words: a.online,
    name: group,
    fields: () => [...nodeField(nodes)(), propagateField(propagated)],
    ...simulated((node, propagate) => ({ case: "online", value: { group, node, propagate } })),
    command: (v) => ["group", "online", group, ...flag("node", v("node")), ...propagateFlag(v)],
    run: calls(
      (api, v, o) => api.groups.online({ group, node: v("node"), propagate: propagates(v) }, o),
      (v) => offline(group, v("node"), v("propagate")),
    ),
  };
}

function offline(group: string, node = "", propagated = ""): Action {
  const was = node || placeOf(group);
  return {
    words: a.offline,
    name: group,
    note: a.notes.offline,
    dangerous: true,
    fields: () => [propagateField(propagated)],
    ...simulated((_, propagate) => ({ case: "offline", value: { group, node, propagate } })),
    command: (v) => ["group", "offline", group, ...flag("node", node), ...propagateFlag(v)],
    async run(api, v, o) {
      const { operation } = await api.groups.offline({ group, node, propagate: propagates(v) }, o);
      // No single command brings back the groups that have gone offline with it.
      return { ...operated(operation), undo: propagates(v) ? undefined : () => online(group, [was]) };
    },
  };
}

function move(how: "switch" | "migrate", group: string, nodes: string[], propagated = ""): Action {
  const was = placeOf(group);
  return {
    words: a[how],
    name: group,
    // A whole tree needs a named target.
    fields: (v) => [
      ...nodeField(nodes.filter((node) => node !== "" || !propagates(v)))(),
      ...(how === "switch" ? [propagateField(propagated)] : []),
    ],
    note: how === "switch" ? a.notes.switch : undefined,
    ...simulated((node, propagate) => ({ case: how, value: { group, node, propagate } })),
    command: (v) => ["group", how, group, ...flag("to", v("node")), ...propagateFlag(v)],
    run: calls(
      (api, v, o) =>
        how === "switch"
          ? api.groups.switch({ group, node: v("node"), propagate: propagates(v) }, o)
          : api.groups.migrate({ group, node: v("node") }, o),
      was ? (v) => move(how, group, [was], v("propagate")) : undefined,
    ),
  };
}

const cancelMigration = (group: string): Action => ({
  words: a.cancelMigration,
  name: group,
  note: a.cancels.migrate,
  command: () => ["group", "cancel-migration", group],
  async run(api, _, o) {
    const { node, tooLate } = await api.groups.cancelMigration({ group }, o);
    return ended({ state: tooLate || !node ? "failed" : "done", text: a.afterCancel(group, node, tooLate) });
  },
});

function freezeGroup(group: string, frozen: boolean): Action {
  return {
    words: frozen ? a.freeze : a.unfreeze,
    name: group,
    note: frozen ? a.notes.freezeGroup : undefined,
    ...simulated(() => ({ case: "freeze", value: { group, frozen } })),
    command: () => ["group", frozen ? "freeze" : "unfreeze", group],
    run: calls(
      (api, v, o) =>
        frozen ? api.groups.freeze({ group, reason: v("reason") }, o) : api.groups.unfreeze({ group }, o),
      () => freezeGroup(group, !frozen),
    ),
  };
}

function enable(group: string, enabled: boolean, nodes: string[]): Action {
  return {
    words: enabled ? a.enable : a.disable,
    name: group,
    fields: nodeField(nodes),
    note: enabled ? undefined : a.notes.disable,
    ...simulated((node) => ({ case: "enable", value: { group, node, enabled } })),
    command: (v) => ["group", enabled ? "enable" : "disable", group, ...flag("node", v("node"))],
    run: calls(
      (api, v, o) =>
        enabled
          ? api.groups.enable({ group, node: v("node") }, o)
          : api.groups.disable({ group, node: v("node"), reason: v("reason") }, o),
      (v) => enable(group, !enabled, [v("node")]),
    ),
  };
}

const clear = (group: string): Action => ({
  words: a.clear,
  name: group,
  ...simulated(() => ({ case: "clear", value: { group } })),
  command: () => ["group", "clear", group],
  run: calls((api, _, o) => api.groups.clear({ group }, o)),
});

const drill = (group: string, nodes: string[]): Action => ({
  words: a.drill,
  name: group,
  fields: nodeField(nodes),
  note: a.notes.drill,
  command: (v) => ["group", "drill", group, ...flag("node", v("node"))],
  async run(api, v, o) {
    const report = await api.groups.drill({ group, node: v("node") }, o);
    return ended({ state: report.would ? "done" : "failed", text: report.verdict, view: <Drill of={report} /> });
  },
});

const probe = (group: string, resource: string, node: string): Action => ({
  words: a.probe,
  name: resource,
  note: a.notes.probe,
  command: () => ["resource", "probe", resource, ...flag("node", node)],
  run: calls((api, _, o) => api.resources.probe({ group, resource, node }, o)),
});

function steerResource(verb: "online" | "offline", group: string, resource: string, node: string): Action {
  const stops = verb === "offline";
  return {
    words: stops ? a.stopResource : a.startResource,
    name: resource,
    note: stops ? a.notes.stopResource : a.notes.startResource,
    dangerous: stops,
    command: () => ["resource", verb, resource, ...flag("node", node)],
    run: calls((api, _, o) => api.resources[verb]({ group, resource, node }, o)),
  };
}

/** The actions on one resource of a group. It starts by itself only where the group is. */
export function resourceActions(group: string, resource: string, node: string, state?: ResourceState): Action[] {
  if (!may(Role.OPERATOR, group)) return [];
  const groupIsThere = live.groups.get(group)?.activeOn.includes(node);
  return only(
    probe(group, resource, node),
    state === ResourceState.ONLINE && steerResource("offline", group, resource, node),
    state === ResourceState.OFFLINE && groupIsThere && steerResource("online", group, resource, node),
  );
}

/** The actions that make sense for a group now, the likeliest first. */
export function groupActions(g: pb.GroupInfo, migrates: boolean): Action[] {
  if (!may(Role.OPERATOR, g.name)) return [];
  if (g.frozen) return [freezeGroup(g.name, false)];
  const running = new Set(live.status?.nodes.filter((n) => n.phase === pb.NodePhase.RUNNING).map((n) => n.name));
  const all = g.nodes.map((on) => on.node);
  const others = all.filter((node) => running.has(node) && !g.activeOn.includes(node));
  const disabledOn = (node: string) =>
    g.holds.some((h) => h.kind === pb.HoldKind.DISABLED && [node, ""].includes(h.node));
  const enabledOn = all.filter((node) => !disabledOn(node));
  const faulted = g.nodes.some((on) => on.faulted) || live.status?.failed.some((f) => f.group === g.name);
  const moves = g.activeOn.length > 0 && g.kind !== pb.GroupKind.PARALLEL && others.length > 0;
  const migrating = live.status?.operations.some(
    (op) => op.group === g.name && op.kind === OperationKind.GROUP_MIGRATE,
  );
  return only(
    migrating && cancelMigration(g.name),
    cancelOperation(a.cancelSwitch, OperationKind.GROUP_SWITCH, g.name),
    faulted && clear(g.name),
    g.state !== pb.GroupState.ONLINE && online(g.name, ["", ...all.filter((node) => running.has(node))]),
    moves && move("switch", g.name, ["", ...others]),
    moves && migrates && move("migrate", g.name, others),
    freezeGroup(g.name, true),
    all.some(disabledOn) && enable(g.name, true, all.filter(disabledOn)),
    enabledOn.length > 0 && enable(g.name, false, enabledOn),
    others.length > 0 && drill(g.name, others),
    g.activeOn.length > 0 && offline(g.name),
  );
}

function freezeNode(node: string, frozen: boolean): Action {
  return {
    words: frozen ? a.freeze : a.unfreeze,
    name: node,
    note: frozen ? a.notes.freezeNode : undefined,
    ...simulated(() => ({ case: "freeze", value: { node, frozen } })),
    command: () => ["node", frozen ? "freeze" : "unfreeze", node],
    run: calls(
      (api, v, o) => (frozen ? api.nodes.freeze({ node, reason: v("reason") }, o) : api.nodes.unfreeze({ node }, o)),
      () => freezeNode(node, !frozen),
    ),
  };
}

const evacuate = (node: string): Action => ({
  words: a.evacuate,
  name: node,
  note: a.notes.switch,
  ...simulated(() => ({ case: "evacuateNode", value: node })),
  command: () => ["node", "evacuate", node],
  run: calls((api, _, o) => api.nodes.evacuate({ node }, o)),
});

const stop = (node: string): Action => ({
  words: a.stop,
  name: node,
  note: a.notes.stop,
  dangerous: true,
  ...simulated(() => ({ case: "stopNode", value: { node, evacuate: true } })),
  command: () => ["node", "stop", node, "--evacuate"],
  run: calls((api, _, o) => api.nodes.stop({ node, evacuate: true }, o)),
});

const confirmDown = (node: string): Action => ({
  words: a.confirmDown,
  name: node,
  note: a.notes.confirmDown,
  dangerous: true,
  command: () => ["node", "confirm-down", node, "--yes"],
  run: calls((api, _, o) => api.fence.confirmDown({ node }, o)),
});

export function nodeActions(n: pb.NodeInfo): Action[] {
  const running = n.phase === pb.NodePhase.RUNNING;
  return only(
    may(Role.OPERATOR) && cancelOperation(a.cancelEvacuation, OperationKind.NODE_EVACUATE, n.name),
    may(Role.OPERATOR) && freezeNode(n.name, !n.frozen),
    may(Role.OPERATOR) && running && n.groups.length > 0 && evacuate(n.name),
    may(Role.ADMINISTRATOR) && running && stop(n.name),
    may(Role.ADMINISTRATOR) && n.waitingForProof !== "" && confirmDown(n.name),
  );
}

/** Replaces the documents before by those after, unless somebody has changed the configuration since baseRevision. */
export async function apply(
  before: Configuration,
  after: Configuration,
  prune: boolean,
  baseRevision: bigint,
): Promise<Action & { changes: number }> {
  const request = { documents: after, prune, baseRevision };
  const diff = await live.api.config.diff({ documents: after, prune });
  return {
    words: a.apply,
    name: live.status?.cluster ?? "",
    changes: diff.changes.length,
    dangerous: diff.changes.some((c) => c.kind === pb.ChangeKind.REMOVED),
    async preview(api, _, o) {
      // The differences would show the other person's work as something to remove.
      if ((live.status?.configRevision ?? 0n) > baseRevision) {
        return { view: <Notice tone="bad">{t.config.stale}</Notice>, refused: true };
      }
      const effects = await api.simulate.simulate({ steps: [{ step: { case: "apply", value: request } }] }, o);
      return {
        view: (
          <>
            <Diff of={diff} />
            <Simulation of={effects} />
          </>
        ),
      };
    },
    command: () => ["apply", "-f", "FILE", `--base-revision=${baseRevision}`, ...(prune ? ["--prune"] : [])],
    async run(api, _, o) {
      const { configRevision } = await api.config.apply(request, o);
      return { ...ended(), undo: () => apply(after, before, prune, configRevision) };
    },
  };
}
