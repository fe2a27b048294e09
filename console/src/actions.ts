// What people can ask for: each action with its simulation, its call and its way back.
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { CallOptions } from "@connectrpc/connect";
import type { Api } from "./api";
import { type Configuration, type Operation, Role } from "./gen/objects_pb";
import * as pb from "./gen/services_pb";
import { live, may } from "./live";
import { t } from "./text";

export type Step = NonNullable<MessageInitShape<typeof pb.SimulateStepSchema>["step"]>;

/** What the dialog has asked for. */
export interface Choices {
  node: string;
  reason: string;
}

export interface Outcome {
  $typeName: string;
  operation?: Operation;
  configRevision?: bigint;
}

export interface Action {
  words: readonly [label: string, title: (name: string) => string];
  name: string;
  note?: string;
  /** The name must be typed. */
  dangerous?: boolean;
  /** Nodes to choose from; "" is the best one. */
  nodes?: string[];
  /** Without it the note is the preview. */
  step?: (node: string) => Step;
  diff?: pb.DiffResponse;
  run: (api: Api, c: Choices, o: CallOptions) => Promise<Outcome>;
  undo?: (c: Choices, outcome: Outcome) => Action | Promise<Action>;
}

const a = t.action;
const placeOf = (group: string) => live.groups.get(group)?.node ?? "";

function online(group: string, nodes: string[]): Action {
  return {
    words: a.online,
    name: group,
    nodes,
    step: (node) => ({ case: "online", value: { group, node } }),
    run: (api, { node }, o) => api.groups.online({ group, node }, o),
    undo: ({ node }) => offline(group, node),
  };
}

function offline(group: string, node = ""): Action {
  const was = node || placeOf(group);
  return {
    words: a.offline,
    name: group,
    note: a.notes.offline,
    dangerous: true,
    step: () => ({ case: "offline", value: { group, node } }),
    run: (api, _, o) => api.groups.offline({ group, node }, o),
    undo: () => online(group, [was]),
  };
}

function move(how: "switch" | "migrate", group: string, nodes: string[]): Action {
  const was = placeOf(group);
  return {
    words: a[how],
    name: group,
    nodes,
    note: how === "switch" ? a.notes.switch : undefined,
    step: (node) => ({ case: how, value: { group, node } }),
    run: (api, { node }, o) => api.groups[how]({ group, node }, o),
    undo: was ? () => move(how, group, [was]) : undefined,
  };
}

function freezeGroup(group: string, frozen: boolean): Action {
  return {
    words: frozen ? a.freeze : a.unfreeze,
    name: group,
    note: frozen ? a.notes.freezeGroup : undefined,
    step: () => ({ case: "freeze", value: { group, frozen } }),
    run: (api, { reason }, o) => (frozen ? api.groups.freeze({ group, reason }, o) : api.groups.unfreeze({ group }, o)),
    undo: () => freezeGroup(group, !frozen),
  };
}

function enable(group: string, enabled: boolean, nodes: string[]): Action {
  return {
    words: enabled ? a.enable : a.disable,
    name: group,
    nodes,
    note: enabled ? undefined : a.notes.disable,
    step: (node) => ({ case: "enable", value: { group, node, enabled } }),
    run: (api, { node, reason }, o) =>
      enabled ? api.groups.enable({ group, node }, o) : api.groups.disable({ group, node, reason }, o),
    undo: ({ node }) => enable(group, !enabled, [node]),
  };
}

const clear = (group: string): Action => ({
  words: a.clear,
  name: group,
  step: () => ({ case: "clear", value: { group } }),
  run: (api, _, o) => api.groups.clear({ group }, o),
});

const drill = (group: string, nodes: string[]): Action => ({
  words: a.drill,
  name: group,
  nodes,
  note: a.notes.drill,
  run: (api, { node }, o) => api.groups.drill({ group, node }, o),
});

export const probe = (group: string, resource: string, node: string): Action => ({
  words: a.probe,
  name: resource,
  note: a.notes.probe,
  run: (api, _, o) => api.resources.probe({ group, resource, node }, o),
});

/** The actions that make sense for a group now, the likeliest first. */
export function groupActions(g: pb.GroupInfo, migrates: boolean): Action[] {
  if (!may(Role.OPERATOR, g.name)) return [];
  if (g.frozen) return [freezeGroup(g.name, false)];
  const running = new Set(live.status?.nodes.filter((n) => n.phase === pb.NodePhase.RUNNING).map((n) => n.name));
  const all = g.nodes.map((on) => on.node);
  const others = all.filter((node) => running.has(node) && !g.activeOn.includes(node));
  const disabledOn = (node: string) =>
    g.holds.some((h) => h.kind === pb.HoldKind.DISABLED && [node, ""].includes(h.node));
  const faulted = g.nodes.some((on) => on.faulted) || live.status?.failed.some((f) => f.group === g.name);
  const moves = g.activeOn.length > 0 && g.kind !== pb.GroupKind.PARALLEL && others.length > 0;
  return [
    faulted && clear(g.name),
    g.state !== pb.GroupState.ONLINE && online(g.name, ["", ...all.filter((node) => running.has(node))]),
    moves && move("switch", g.name, ["", ...others]),
    moves && migrates && move("migrate", g.name, others),
    freezeGroup(g.name, true),
    all.some(disabledOn) && enable(g.name, true, all.filter(disabledOn)),
    !all.every(disabledOn) &&
      enable(
        g.name,
        false,
        all.filter((node) => !disabledOn(node)),
      ),
    others.length > 0 && drill(g.name, others),
    g.activeOn.length > 0 && offline(g.name),
  ].filter((action) => !!action);
}

function freezeNode(node: string, frozen: boolean): Action {
  return {
    words: frozen ? a.freeze : a.unfreeze,
    name: node,
    note: frozen ? a.notes.freezeNode : undefined,
    step: () => ({ case: "freeze", value: { node, frozen } }),
    run: (api, { reason }, o) => (frozen ? api.nodes.freeze({ node, reason }, o) : api.nodes.unfreeze({ node }, o)),
    undo: () => freezeNode(node, !frozen),
  };
}

const evacuate = (node: string): Action => ({
  words: a.evacuate,
  name: node,
  note: a.notes.switch,
  step: () => ({ case: "evacuateNode", value: node }),
  run: (api, _, o) => api.nodes.evacuate({ node }, o),
});

const stop = (node: string): Action => ({
  words: a.stop,
  name: node,
  note: a.notes.stop,
  dangerous: true,
  step: () => ({ case: "stopNode", value: { node, evacuate: true } }),
  run: (api, _, o) => api.nodes.stop({ node, evacuate: true }, o),
});

const confirmDown = (node: string): Action => ({
  words: a.confirmDown,
  name: node,
  note: a.notes.confirmDown,
  dangerous: true,
  run: (api, _, o) => api.fence.confirmDown({ node }, o),
});

export function nodeActions(n: pb.NodeInfo): Action[] {
  const running = n.phase === pb.NodePhase.RUNNING;
  return [
    may(Role.OPERATOR) && freezeNode(n.name, !n.frozen),
    may(Role.OPERATOR) && running && n.groups.length > 0 && evacuate(n.name),
    may(Role.ADMINISTRATOR) && running && stop(n.name),
    may(Role.ADMINISTRATOR) && n.waitingForProof !== "" && confirmDown(n.name),
  ].filter((action) => !!action);
}

/** Replaces the documents before by those after, unless somebody has changed the configuration since baseRevision. */
export async function apply(
  before: Configuration,
  after: Configuration,
  prune: boolean,
  baseRevision: bigint,
): Promise<Action> {
  const request = { documents: after, prune, baseRevision };
  const diff = await live.api.config.diff({ documents: after, prune });
  return {
    words: a.apply,
    name: live.status?.cluster ?? "",
    diff,
    dangerous: diff.changes.some((c) => c.kind === pb.ChangeKind.REMOVED),
    step: () => ({ case: "apply", value: request }),
    run: (api, _, o) => api.config.apply(request, o),
    undo: (_, outcome) => apply(after, before, prune, outcome.configRevision ?? baseRevision),
  };
}
