// The actions that look after a service. Each is an operation of the cluster, and has a command of its own.
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { Recipe } from "../gen/recipes_pb";
import * as pb from "../gen/serviceruns_pb";
import { t } from "../text";
import { type Action, choices, type Field, flag, flags, list, type Values } from "./action";
import { pack, planned } from "./planned";
import { parameterField } from "./services";

const { action: a, field: f, notes } = t.service;
const [optional, rare] = [true, true];

const acceptField: Field = { key: "accept", label: f.acceptRecipe, tick: true, rare };
const acceptRecipe = (v: Values) => v("accept") !== "";
const acceptFlag = (v: Values) => (acceptRecipe(v) ? ["--accept-recipe"] : []);

const change = (fields: MessageInitShape<typeof pb.ChangeServiceRequestSchema>) =>
  pack(pb.ChangeServiceRequestSchema, fields);

export const restart = (name: string) =>
  planned({
    words: a.restart,
    name,
    request: () => pack(pb.RestartServiceRequestSchema, { name }),
    command: () => ["service", "restart", name],
  });

/** Only what a person has changed is sent, so that it can't undo what somebody else has set meanwhile. */
export function set(doc: pb.Service, recipe: Recipe): Action {
  const { name } = doc;
  const present = (parameter: string) => doc.parameters[parameter] ?? "";
  const fields = recipe.parameters.map((p): Field => {
    const field = parameterField(p);
    return { ...field, optional, rare: false, initial: present(p.name) || field.initial };
  });
  const address = (v: Values) => (v("address") === doc.address ? "" : v("address"));
  const parameters = (v: Values) =>
    recipe.parameters.flatMap((p, i) => {
      const value = v(`parameter ${p.name}`);
      return value === (fields[i]?.initial ?? "") ? [] : [[p.name, value] as const];
    });
  const addressField: Field = { key: "address", label: t.node.address, initial: doc.address, optional: !doc.address };
  return planned({
    words: a.change,
    name,
    fields: () => [...(recipe.address ? [addressField] : []), ...fields, acceptField],
    request: (v) =>
      change({
        name,
        address: address(v),
        parameters: Object.fromEntries(parameters(v)),
        acceptRecipe: acceptRecipe(v),
      }),
    command: (v) => [
      ...["service", "set", name],
      ...flag("address", address(v)),
      ...parameters(v).map((pair) => pair.join("=")),
      ...acceptFlag(v),
    ],
  });
}

export const newPassword = (name: string) =>
  planned({
    words: a.password,
    name,
    note: notes.password,
    fields: () => [acceptField],
    request: (v) => pack(pb.RenewServicePasswordRequestSchema, { name, acceptRecipe: acceptRecipe(v) }),
    command: (v) => ["service", "new-password", name, ...acceptFlag(v)],
  });

export const upgrade = (name: string) =>
  planned({
    words: a.upgrade,
    name,
    note: notes.upgrade,
    fields: () => [{ key: "to", label: f.version, hint: f.versionHint, optional }, acceptField],
    request: (v) => pack(pb.UpgradeServiceRequestSchema, { name, to: v("to"), acceptRecipe: acceptRecipe(v) }),
    command: (v) => ["service", "upgrade", name, ...flag("to", v("to")), ...acceptFlag(v)],
  });

export const grow = ({ name, nodes, growLimit }: pb.Service) =>
  planned({
    words: a.grow,
    name,
    fields: () => [
      { key: "size", label: f.size, hint: f.sizeHint, optional },
      { key: "limit", label: f.limit, hint: f.limitHint, example: growLimit, optional },
      { key: "disks", label: f.newDisks, hint: f.fromPool, disks: { nodes }, optional, rare },
    ],
    request: (v) => change({ name, size: v("size"), growLimit: v("limit"), disks: list(v("disks")) }),
    command: (v) => [
      ...["service", "grow", name, ...list(v("size"))],
      ...flag("limit", v("limit")),
      ...flags("disk", list(v("disks"))),
    ],
  });

/** others are the cluster's nodes that can't run it yet, or have no copy of its data. */
export const addNode = ({ name, nodes }: pb.Service, others: string[], mirrored: boolean) =>
  planned({
    words: a.addNode,
    name,
    fields: (v) => [
      { key: "node", label: t.column.node, options: choices(others) },
      { key: "replaces", label: f.replaces, options: [["", f.nobody], ...choices(nodes)], optional },
      ...(mirrored
        ? [{ key: "disks", label: f.newDisks, hint: f.fromPool, disks: { nodes: [v("node")] }, optional }]
        : []),
      acceptField,
    ],
    request: (v) =>
      change({
        name,
        addNodes: [v("node")],
        removeNodes: list(v("replaces")),
        disks: list(v("disks")),
        acceptRecipe: acceptRecipe(v),
      }),
    command: (v) => [
      ...["service", "add-node", name, v("node")],
      ...flag("replace", v("replaces")),
      ...flags("disk", list(v("disks"))),
      ...acceptFlag(v),
    ],
  });

/** The node replaces itself. lacking are those without a complete copy. */
export const replaceDisk = (name: string, lacking: string[]) =>
  planned({
    words: a.replaceDisk,
    name,
    fields: (v) => [
      { key: "node", label: t.column.node, options: choices(lacking) },
      { key: "disks", label: f.newDisks, hint: f.fromPool, disks: { nodes: [v("node")] }, optional },
    ],
    request: (v) => change({ name, addNodes: [v("node")], removeNodes: [v("node")], disks: list(v("disks")) }),
    command: (v) => [
      "service",
      "add-node",
      name,
      v("node"),
      `--replace=${v("node")}`,
      ...flags("disk", list(v("disks"))),
    ],
  });

export const removeNode = ({ name, nodes }: pb.Service) =>
  planned({
    words: a.removeNode,
    name,
    dangerous: true,
    fields: () => [{ key: "node", label: t.column.node, options: choices(nodes) }, acceptField],
    request: (v) => change({ name, removeNodes: [v("node")], acceptRecipe: acceptRecipe(v) }),
    command: (v) => ["service", "remove-node", name, v("node"), ...acceptFlag(v)],
  });

export const takeSnapshot = (name: string) =>
  planned({
    words: a.snapshot,
    name,
    fields: () => [{ key: "snapshot", label: t.column.name, example: "monday", optional }],
    request: (v) => pack(pb.SnapshotServiceRequestSchema, { name, snapshot: v("snapshot") }),
    command: (v) => ["service", "snapshot", name, ...(v("snapshot") ? [v("snapshot")] : [])],
  });

export const restore = (name: string, snapshot: string) =>
  planned({
    words: t.storage.action.restore,
    name,
    note: notes.restore(snapshot),
    dangerous: true,
    request: () => pack(pb.RestoreServiceRequestSchema, { name, snapshot }),
    command: () => ["service", "restore", name, snapshot],
  });

export const deleteSnapshot = (name: string, snapshot: string) =>
  planned({
    words: t.storage.action.deleteSnapshot,
    name: snapshot,
    dangerous: true,
    request: () => pack(pb.SnapshotServiceRequestSchema, { name, snapshot, delete: true }),
    command: () => ["service", "snapshot", name, snapshot, "--delete"],
  });

/** A typing error must not become 0, or a fraction that the API would cut. */
function countOf(text: string): number {
  if (!/^\d{1,6}$/.test(text)) throw new Error(t.action.noCount(text));
  return Number(text);
}

export function addSchedule(name: string): Action {
  const intervals = Object.entries(f.intervals);
  const hasTime = (v: Values) => Number(v("hours")) % 24 === 0;
  const timeFields: Field[] = [
    { key: "at", label: f.at, initial: "02:30" },
    { key: "zone", label: f.zone, initial: Intl.DateTimeFormat().resolvedOptions().timeZone },
  ];
  const scheduleOf = (v: Values) => ({
    name: v("schedule"),
    every: { seconds: BigInt(v("hours")) * 3600n },
    keep: countOf(v("keep")),
    at: v("at"),
    timeZone: v("zone"),
  });
  return planned({
    words: a.addSchedule,
    name,
    fields: (v) => [
      { key: "schedule", label: t.column.name, initial: "nightly" },
      { key: "hours", label: f.interval, options: intervals, initial: "24" },
      { key: "keep", label: f.keep, initial: "7" },
      ...(hasTime(v) ? timeFields : []),
    ],
    request: (v) => change({ name, schedules: [scheduleOf(v)] }),
    command: (v) => [
      ...["service", "schedule", name, v("schedule"), `--every=${v("hours")}h`, `--keep=${v("keep")}`],
      ...flag("at", v("at")),
      ...flag("time-zone", v("zone")),
    ],
  });
}

export const endSchedule = (name: string, schedule: string) =>
  planned({
    words: a.endSchedule,
    name: schedule,
    note: notes.endSchedule,
    request: () => change({ name, removeSchedules: [schedule] }),
    command: () => ["service", "schedule", name, schedule, "--delete"],
  });

/** For a service that is protected, it only changes who decides on a takeover. */
export function protect({ name, sites: [present] }: pb.Service, joined: string[]): Action {
  const automatic = (v: Values) => v("automatic") !== "";
  const placeFields = (site: string): Field[] => [
    { key: "address", label: f.addressThere, hint: f.sameAddress, optional },
    { key: "disks", label: f.disksThere, hint: f.fromPool, disks: { site }, optional },
  ];
  return planned({
    words: a.protect,
    name,
    fields: (v) => [
      { key: "site", label: t.column.site, options: choices(present ? [present.name] : joined) },
      ...(present ? [] : placeFields(v("site"))),
      { key: "automatic", label: f.automatic, tick: true, initial: present?.automatic ? "yes" : "" },
      acceptField,
    ],
    request: (v) =>
      pack(pb.ProtectServiceRequestSchema, {
        name,
        site: { name: v("site"), address: v("address"), disks: list(v("disks")), automatic: automatic(v) },
        acceptRecipe: acceptRecipe(v),
      }),
    command: (v) => [
      ...["service", "protect", name, `--site=${v("site")}`, `--automatic=${automatic(v)}`],
      ...flag("address", v("address")),
      ...flags("disk", list(v("disks"))),
      ...acceptFlag(v),
    ],
  });
}

export const unprotect = (name: string) =>
  planned({
    words: a.unprotect,
    name,
    note: notes.unprotect,
    dangerous: true,
    fields: () => [{ key: "force", label: f.force, tick: true }],
    request: (v) => pack(pb.UnprotectServiceRequestSchema, { name, force: v("force") !== "" }),
    command: (v) => ["service", "unprotect", name, ...(v("force") ? ["--force"] : [])],
  });
