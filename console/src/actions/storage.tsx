// The actions on disks, volumes, snapshots, file systems and their tasks.
import type { CallOptions } from "@connectrpc/connect";
import { type Api, onNode } from "../api";
import { bytes, duration } from "../format";
import type { ClusterFS } from "../gen/clusterfs_pb";
import { ResizeFileSystemRequestSchema } from "../gen/filesystems_pb";
import {
  CreateFSRequestSchema,
  GrowFSRequestSchema,
  MountFSRequestSchema,
  UnmountFSRequestSchema,
} from "../gen/fsruns_pb";
import { EvacuateRequestSchema } from "../gen/moves_pb";
import { Role } from "../gen/objects_pb";
import {
  CreateSnapshotsRequestSchema,
  DeleteSnapshotsRequestSchema,
  RestoreSnapshotsRequestSchema,
  type SnapshotInfo,
} from "../gen/snapshots_pb";
import {
  AddDiskRequestSchema,
  AddMirrorRequestSchema,
  CreateDiskGroupRequestSchema,
  CreateVolumeRequestSchema,
  ReplaceDiskRequestSchema,
  ResizeVolumeRequestSchema,
  ScrubVolumeRequestSchema,
  SetTaskRequestSchema,
  type DiskInfo,
  type TaskInfo,
  type VolumeInfo,
} from "../gen/volumes_pb";
import { may, members } from "../live";
import { Gauge, Notice } from "../parts/basics";
import { Actions } from "../parts/buttons";
import { t } from "../text";
import { type Action, choices, type Field, flag, only, type Values } from "./action";
import { pack, planned, sizeOf } from "./planned";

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
    planned({
      words: a[verb],
      name: task.id,
      note,
      node: () => node,
      request: () =>
        pack(SetTaskRequestSchema, {
          id: task.id,
          ...(verb === "abort" ? { abort: true } : { paused: verb === "pause" }),
        }),
      command: () => ["task", verb, task.id],
    });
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
const deviceFields = (nodes: string[], v: Values): Field[] => [
  { key: "node", label: f.deviceNode, options: choices(nodes) },
  { key: "path", label: f.device, example: "/dev/sdb", disks: { node: v("node") } },
];
const nodesOf = (at: Place) => [...new Set([at.node, ...(at.shared ? members() : [])])];

export const createDiskGroup = () =>
  planned({
    words: a.createGroup,
    name: "",
    note: t.storage.notes.createGroup,
    fields: (v) => [
      nameField,
      ...deviceFields(members(), v),
      { key: "shared", label: f.shared, tick: true, initial: "yes" },
    ],
    node: (v) => v("node"),
    request: (v) =>
      pack(CreateDiskGroupRequestSchema, { name: v("name"), disks: [v("path")], init: true, shared: !!v("shared") }),
    command: (v) => ["dg", "create", v("name"), v("path"), "--init", ...(v("shared") ? ["--shared"] : [])],
  });

const addDisk = (at: Place) =>
  planned({
    words: a.addDisk,
    name: at.group,
    fields: (v) => deviceFields(nodesOf(at), v),
    node: (v) => v("node"),
    request: (v) => pack(AddDiskRequestSchema, { group: at.group, disks: [v("path")], init: true }),
    command: (v) => ["dg", "add-disk", at.group, v("path"), "--init"],
  });

const createVolume = (at: Place) =>
  planned({
    words: a.createVolume,
    name: at.group,
    fields: () => [nameField, sizeField, copiesField],
    node: () => at.node,
    request: (v) =>
      pack(CreateVolumeRequestSchema, {
        group: at.group,
        name: v("name"),
        size: v("size") === "max" ? 0n : sizeOf(v("size")),
        rules: { mirrors: Number(v("copies")) },
      }),
    command: (v) => ["volume", "create", `${at.group}/${v("name")}`, `--size=${v("size")}`, `--mirrors=${v("copies")}`],
    work: tasksOf(at, (v) => v("name")),
  });

const createFileSystem = (at: Place) =>
  planned({
    words: a.createFS,
    name: at.group,
    fields: () => [nameField, sizeField, copiesField, { key: "mount", label: f.mount, example: "/srv/home" }],
    node: () => at.node,
    request: (v) =>
      pack(CreateFSRequestSchema, {
        volume: `${at.group}/${v("name")}`,
        size: sizeOf(v("size")),
        mirrors: Number(v("copies")),
        mountPoint: v("mount"),
      }),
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
    planned({
      words: a.replaceDisk,
      name,
      note: t.storage.notes.replaceDisk,
      dangerous: true,
      fields: (v) => deviceFields(nodesOf(at), v),
      node: (v) => v("node"),
      request: (v) => pack(ReplaceDiskRequestSchema, { group: at.group, disk: disk.name, path: v("path"), init: true }),
      command: (v) => ["dg", "replace-disk", at.group, disk.name, v("path"), "--init"],
      work: tasksOf(at),
    }),
    planned({
      words: a.removeDisk,
      name,
      note: t.storage.notes.removeDisk,
      dangerous: true,
      node: () => at.node,
      request: () => pack(EvacuateRequestSchema, { group: at.group, from: [disk.name], remove: true }),
      command: () => ["disk", "evacuate", name, "--remove"],
      work: tasksOf(at),
    }),
  );
}

function grow(at: Place, volume: VolumeInfo, fs?: ClusterFS): Action {
  const name = `${at.group}/${volume.name}`;
  const attached = volume.users.length > 0 || volume.exports.some((e) => !e.kind.startsWith("nbd"));
  const by = (v: Values) => `+${v("size").replace(/^\+/, "")}`;
  return planned({
    words: a.grow,
    name,
    fields: () => [
      { ...sizeField, label: f.growBy },
      ...(fs ? [] : [{ key: "fs", label: f.withFS, tick: true, initial: attached ? "yes" : "" }]),
    ],
    // A cluster file system is grown through one of its mounts.
    node: () => fs?.mounts.find((m) => m.mounted)?.node ?? at.node,
    request: async (v, api, o) => {
      const more = sizeOf(v("size"));
      if (fs) return pack(GrowFSRequestSchema, { fs: name, size: more, relative: true });
      // With the size that the page shows, a volume that has grown meanwhile would shrink.
      const now = (await api.volumes.show({ volume: name }, o)).volume ?? volume;
      return pack(v("fs") ? ResizeFileSystemRequestSchema : ResizeVolumeRequestSchema, {
        volume: name,
        size: now.size + more,
      });
    },
    command: (v) =>
      fs ? ["fs", "grow", name, by(v)] : ["volume", "resize", name, by(v), ...(v("fs") ? ["--fs"] : [])],
    work: tasksOf(at, () => volume.name),
  });
}

function snapshot(at: Place, volume: VolumeInfo, fs?: ClusterFS): Action {
  const name = `${at.group}/${volume.name}`;
  return planned({
    words: a.snapshot,
    name,
    note: t.storage.notes.snapshot,
    fields: () => [{ ...nameField, optional: true, example: "monday" }],
    node: () => at.node,
    request: (v) =>
      pack(CreateSnapshotsRequestSchema, {
        group: at.group,
        sources: { volumes: [volume.name] },
        label: v("name"),
        readOnly: !!fs,
      }),
    command: (v) => [...(fs ? ["fs", "checkpoint"] : ["snapshot"]), "create", name, ...flag("name", v("name"))],
  });
}

function mount(at: Place, fs: ClusterFS): Action {
  const verb = fs.mounts.some((m) => m.mounted) ? "unmount" : "mount";
  return planned({
    words: a[verb],
    name: fs.volume,
    dangerous: verb === "unmount",
    note: verb === "unmount" ? t.storage.notes.unmount : undefined,
    node: () => at.node,
    request: () => pack(verb === "mount" ? MountFSRequestSchema : UnmountFSRequestSchema, { fs: fs.volume }),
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
    planned({
      ...common,
      words: a.addCopy,
      note: t.storage.notes.addCopy,
      request: () => pack(AddMirrorRequestSchema, { volume: name }),
      command: () => ["plex", "add", name],
    }),
    planned({
      ...common,
      words: a.scrub,
      note: t.storage.notes.scrub,
      request: () => pack(ScrubVolumeRequestSchema, { volume: name }),
      command: () => ["volume", "scrub", name],
    }),
  );
}

export function snapshotActions(at: Place, s: SnapshotInfo): Action[] {
  const name = `${at.group}/${s.name}`;
  const common = { name, dangerous: true, node: () => at.node };
  return administer(
    planned({
      ...common,
      words: a.restore,
      note: t.storage.notes.restore(s.source),
      request: () => pack(RestoreSnapshotsRequestSchema, { group: at.group, snapshots: [s.name] }),
      command: () => ["snapshot", "restore", name],
      work: tasksOf(at, () => s.source),
    }),
    planned({
      ...common,
      words: a.deleteSnapshot,
      note: s.name.includes(".branch-") ? t.storage.notes.deleteBranch : undefined,
      request: () => pack(DeleteSnapshotsRequestSchema, { group: at.group, snapshots: [s.name] }),
      command: () => ["snapshot", "delete", name],
    }),
  );
}
