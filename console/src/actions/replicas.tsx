// The actions on replicas.
import type { CallOptions } from "@connectrpc/connect";
import { type Api, onNode } from "../api";
import { bytes } from "../format";
import {
  CreateReplicaRequestSchema,
  MigrateReplicaRequestSchema,
  PauseReplicaRequestSchema,
  type ReplicaInfo,
  type ReplicaMember,
  ResumeReplicaRequestSchema,
  TakeoverReplicaRequestSchema,
} from "../gen/replicas_pb";
import { Gauge } from "../parts/basics";
import { t } from "../text";
import { type Action, choices } from "./action";
import { pack, planned } from "./planned";
import { administer, type Place } from "./storage";

const a = t.replicas.action;

export const resynchronising = (r: ReplicaInfo) => r.members.filter((m) => m.resyncDone < m.resyncBytes);

export const Resync = ({ of: m }: { of: ReplicaMember }) => (
  <Gauge label={`${t.replicas.resync}: ${m.site}`} value={m.resyncDone} of={m.resyncBytes}>
    {t.node.of(bytes(m.resyncDone), bytes(m.resyncBytes))}
  </Gauge>
);

async function current(api: Api, node: string, group: string, name: string, o: CallOptions) {
  return (await api.replicas.list({ group }, onNode(node, o))).replicas.find((r) => r.name === name);
}

/** The first copy, until each site can use its volumes. */
async function firstCopy(at: Place, name: string, api: Api, o: CallOptions) {
  const lacking = (await current(api, at.node, at.group, name, o))?.members.filter((m) => !m.usable) ?? [];
  if (lacking.length === 0) return undefined;
  return { view: lacking.map((m) => (m.resyncBytes > 0 ? <Resync key={m.site} of={m} /> : m.summary)) };
}

export const replicate = (at: Place, volume: string, sites: string[]) =>
  planned({
    words: a.create,
    name: `${at.group}/${volume}`,
    fields: () => [
      { key: "site", label: t.column.site, options: choices(sites) },
      { key: "synchronous", label: t.replicas.flushes, options: Object.entries(t.replicas.modes) },
    ],
    node: () => at.node,
    request: (v) =>
      pack(CreateReplicaRequestSchema, {
        group: at.group,
        volumes: [volume],
        secondaries: [{ site: v("site"), settings: { synchronous: v("synchronous") } }],
      }),
    command: (v) => [
      "replica",
      "create",
      `${at.group}/${volume}`,
      `--to=${v("site")}`,
      `--synchronous=${v("synchronous")}`,
    ],
    work: (api, _, o) => firstCopy(at, volume, api, o),
  });

/** node serves the replica's disk group. */
export function replicaActions(node: string, r: ReplicaInfo): Action[] {
  const name = `${r.group}/${r.name}`;
  const common = { name, node: () => node };
  const which = { group: r.group, replica: r.name };
  const links = r.members.filter((m) => r.role === "primary" || m.site === r.primary);
  const halted = (m: ReplicaMember) => ["paused", "stopped", "stale"].includes(m.state);
  const targets = r.role === "primary" ? r.members.map((m) => m.site) : [r.site];
  const strict = links.some((m) => m.settings?.synchronous === "fail");
  const link = (verb: "pause" | "resume") =>
    planned({
      ...common,
      words: a[verb],
      note: verb === "pause" && strict ? t.replicas.notes.pauseStrict : t.replicas.notes[verb],
      dangerous: verb === "pause" && strict,
      request: () => pack(verb === "pause" ? PauseReplicaRequestSchema : ResumeReplicaRequestSchema, which),
      command: () => ["replica", verb, name],
    });
  return administer(
    (r.paused || links.some(halted)) && link("resume"),
    !r.paused && !links.every(halted) && link("pause"),
    r.role !== "bunker" &&
      targets.length > 0 &&
      planned({
        ...common,
        words: a.migrate,
        note: t.replicas.notes.migrate,
        fields: () => [{ key: "site", label: t.replicas.newPrimary, options: choices(targets) }],
        request: (v) => pack(MigrateReplicaRequestSchema, { ...which, site: v("site") }),
        command: (v) => ["replica", "migrate", name, `--to=${v("site")}`],
      }),
    r.role === "secondary" &&
      planned({
        ...common,
        words: a.takeover,
        note: t.replicas.notes.takeover,
        dangerous: true,
        request: () => pack(TakeoverReplicaRequestSchema, which),
        risky: true,
        command: () => ["replica", "takeover", name],
      }),
  );
}
