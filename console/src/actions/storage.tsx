// The actions on disks, volumes, snapshots, file systems and their tasks.
import type { CallOptions } from "@connectrpc/connect";
import { type Api, onNode } from "../api";
import { bytes, duration } from "../format";
import type { ClusterFS } from "../gen/clusterfs_pb";
import { Role } from "../gen/objects_pb";
import type { SnapshotInfo } from "../gen/snapshots_pb";
import type { DiskInfo, TaskInfo, VolumeInfo } from "../gen/volumes_pb";
import { may, members } from "../live";
import { Gauge, Notice } from "../parts/basics";
import { Actions } from "../parts/buttons";
import { t } from "../text";
import { type Action, choices, type Field, flag, only, type Values } from "./action";
import { commanded } from "./command";

const a = t.storage.action;
const f = t.storage.field;

/** A disk group, and the node that serves it. */
export interface Place {
  group: string;
  node: string;
  shared: boolean;
}

/** All of these are for the cluster's administrators. */
export const administer = (...all: Parameters<typeof only>) => (may(Role.ADMINISTRATOR) ? only(...all) : []);

function taskActions(node: string, task: TaskInfo): Action[] {
  const steer = (verb: "pause" | "resume" | "abort", note?: string) =>
    commanded({ words: a[verb], name: task.id, note, node: () => node, command: () => ["task", verb, task.id] });
  const abortNote = t.storage.notes.abort[task.kind];
  return administer(
    task.kind !== "zero" && steer(task.paused ? "resume" : "pause"),
    abortNote !== undefined && steer("abort", abortNote),
  );
}

export const Task = ({ node, of: task }: { node: string; of: TaskInfo }) => (
  <div class="task" role="group" aria-label={task.id}>
    <Gauge label={`${task.kind} ${task.volume}`} value={task.done} of={task.total}>
      {[
        t.node.of(bytes(task.done), bytes(task.total)),
        task.paused ? t.state.paused : `${bytes(task.rate)}/s`,
        !task.paused && task.left && t.storage.left(duration(task.left)),
      ]
        .filter(Boolean)
        .join(" · ")}
    </Gauge>
    <Actions of={taskActions(node, task)} small />
    {task.obstacle && <Notice tone="warn">{task.obstacle}</Notice>}
  </div>
);

/** The tasks of a volume, or of all volumes. Moves between tiers are no command's work, and may never end. */
const tasksOf = (at: Place, volume?: (v: Values) => string) => async (api: Api, v: Values, o: CallOptions) => {
  const mine = (name: string) => (volume ? name === `${at.group}/${volume(v)}` : name.startsWith(`${at.group}/`));
  const all = await api.tasks.list({}, onNode(at.node, o));
  const tasks = all.tasks.filter((task) => task.kind !== "tier" && mine(task.volume));
  if (tasks.length === 0) return undefined;
  const sum = (of: (task: TaskInfo) => bigint) => tasks.reduce((n, task) => n + Number(of(task)), 0);
  return {
    part: sum((task) => task.done) / (sum((task) => task.total) || 1),
    view: tasks.map((task) => <Task key={task.id} node={at.node} of={task} />),
  };
};

const nameField: Field = { key: "name", label: t.column.name };
const sizeField: Field = { key: "size", label: t.column.size, example: "10G" };
const copiesField: Field = { key: "copies", label: t.storage.copies, options: choices(["2", "1", "3"]) };

/** A device is named on its own node. A private disk group takes only those of the node that has it. */
const deviceFields = (nodes: string[]): Field[] => [
  { key: "node", label: f.deviceNode, options: choices(nodes) },
  { key: "path", label: f.device, example: "/dev/sdb" },
];
const nodesOf = (at: Place) => [...new Set([at.node, ...(at.shared ? members() : [])])];

export const createDiskGroup = () =>
  commanded({
    words: a.createGroup,
    name: "",
    note: t.storage.notes.createGroup,
    fields: () => [
      nameField,
      ...deviceFields(members()),
      { key: "shared", label: f.shared, tick: true, initial: "yes" },
    ],
    node: (v) => v("node"),
    command: (v) => ["dg", "create", v("name"), v("path"), "--init", ...(v("shared") ? ["--shared"] : [])],
  });

const addDisk = (at: Place) =>
  commanded({
    words: a.addDisk,
    name: at.group,
    fields: () => deviceFields(nodesOf(at)),
    node: (v) => v("node"),
    command: (v) => ["dg", "add-disk", at.group, v("path"), "--init"],
  });

const createVolume = (at: Place) =>
  commanded({
    words: a.createVolume,
    name: at.group,
    fields: () => [nameField, sizeField, copiesField],
    node: () => at.node,
    command: (v) => ["volume", "create", `${at.group}/${v("name")}`, `--size=${v("size")}`, `--mirrors=${v("copies")}`],
    work: tasksOf(at, (v) => v("name")),
  });

const createFileSystem = (at: Place) =>
  commanded({
    words: a.createFS,
    name: at.group,
    fields: () => [nameField, sizeField, copiesField, { key: "mount", label: f.mount, example: "/srv/home" }],
    node: () => at.node,
    command: (v) => [
      "fs",
      "create",
      `${at.group}/${v("name")}`,
      `--size=${v("size")}`,
      `--mirrors=${v("copies")}`,
      `--mount=${v("mount")}`,
    ],
    work: tasksOf(at, (v) => v("name")),
  });

export const diskGroupActions = (at: Place) =>
  administer(createVolume(at), at.shared && createFileSystem(at), addDisk(at));

export function diskActions(at: Place, disk: DiskInfo): Action[] {
  const name = `${at.group}/${disk.name}`;
  return administer(
    commanded({
      words: a.replaceDisk,
      name,
      note: t.storage.notes.replaceDisk,
      dangerous: true,
      fields: () => deviceFields(nodesOf(at)),
      node: (v) => v("node"),
      command: (v) => ["dg", "replace-disk", at.group, disk.name, v("path"), "--init"],
      work: tasksOf(at),
    }),
    commanded({
      words: a.removeDisk,
      name,
      note: t.storage.notes.removeDisk,
      dangerous: true,
      node: () => at.node,
      command: () => ["disk", "evacuate", name, "--remove"],
      work: tasksOf(at),
    }),
  );
}

function grow(at: Place, volume: VolumeInfo, fs?: ClusterFS): Action {
  const name = `${at.group}/${volume.name}`;
  const attached = volume.users.length > 0 || volume.exports.some((e) => !e.kind.startsWith("nbd"));
  const by = (v: Values) => `+${v("size").replace(/^\+/, "")}`;
  return commanded({
    words: a.grow,
    name,
    fields: () => [
      { ...sizeField, label: f.growBy },
      ...(fs ? [] : [{ key: "fs", label: f.withFS, tick: true, initial: attached ? "yes" : "" }]),
    ],
    // A cluster file system is grown through one of its mounts.
    node: () => fs?.mounts.find((m) => m.mounted)?.node ?? at.node,
    command: (v) =>
      fs ? ["fs", "grow", name, by(v)] : ["volume", "resize", name, by(v), ...(v("fs") ? ["--fs"] : [])],
    work: tasksOf(at, () => volume.name),
  });
}

function snapshot(at: Place, volume: VolumeInfo, fs?: ClusterFS): Action {
  const name = `${at.group}/${volume.name}`;
  return commanded({
    words: a.snapshot,
    name,
    note: t.storage.notes.snapshot,
    fields: () => [{ ...nameField, optional: true, example: "monday" }],
    node: () => at.node,
    command: (v) => [...(fs ? ["fs", "checkpoint"] : ["snapshot"]), "create", name, ...flag("name", v("name"))],
  });
}

function mount(at: Place, fs: ClusterFS): Action {
  const verb = fs.mounts.some((m) => m.mounted) ? "unmount" : "mount";
  return commanded({
    words: a[verb],
    name: fs.volume,
    dangerous: verb === "unmount",
    note: verb === "unmount" ? t.storage.notes.unmount : undefined,
    node: () => at.node,
    command: () => ["fs", verb, fs.volume],
  });
}

/** fs is the cluster file system on the volume, if it has one. */
export function volumeActions(at: Place, volume: VolumeInfo, fs?: ClusterFS): Action[] {
  const name = `${at.group}/${volume.name}`;
  const common = { name, node: () => at.node, work: tasksOf(at, () => volume.name) };
  return administer(
    grow(at, volume, fs),
    snapshot(at, volume, fs),
    fs && mount(at, fs),
    commanded({ ...common, words: a.addCopy, note: t.storage.notes.addCopy, command: () => ["plex", "add", name] }),
    commanded({ ...common, words: a.scrub, note: t.storage.notes.scrub, command: () => ["volume", "scrub", name] }),
  );
}

export function snapshotActions(at: Place, s: SnapshotInfo): Action[] {
  const name = `${at.group}/${s.name}`;
  const common = { name, dangerous: true, node: () => at.node };
  return administer(
    commanded({
      ...common,
      words: a.restore,
      note: t.storage.notes.restore(s.source),
      command: () => ["snapshot", "restore", name],
      risks: /^Risks:/m,
      work: tasksOf(at, () => s.source),
    }),
    commanded({
      ...common,
      words: a.deleteSnapshot,
      note: s.name.includes(".branch-") ? t.storage.notes.deleteBranch : undefined,
      command: () => ["snapshot", "delete", name],
    }),
  );
}
