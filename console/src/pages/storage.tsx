// Disk groups: what lies where, the copies, snapshots and tasks.
import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { CallOptions } from "@connectrpc/connect";
import { useState } from "preact/hooks";
import { replicate } from "../actions/replicas";
import * as act from "../actions/storage";
import { type Api, onNode } from "../api";
import { bytes, time } from "../format";
import type { ClusterFS } from "../gen/clusterfs_pb";
import type { SnapshotInfo } from "../gen/snapshots_pb";
import { type DiskGroupInfo, type DiskUse, type TaskInfo, type VolumeInfo, VolumeState } from "../gen/volumes_pb";
import { live } from "../live";
import { Answer, Badge, Card, Gaps, Heading, href, Paged, Quiet, Table, Tick } from "../parts/basics";
import { Actions } from "../parts/buttons";
import { pageOf, survey } from "../parts/diskgroups";
import { History } from "../parts/history";
import { Pool } from "../parts/pool";
import { useQuery } from "../query";
import { diskGroupOf, diskState, type State, volumeState, worded } from "../states";
import { t } from "../text";

/** The volume manager changes without the cluster's log, so its pages ask at this interval. */
export const volumesEveryMs = 2000;

const Tasks = ({ of }: { of: { node: string; task: TaskInfo }[] }) => (
  <Card title={t.storage.tasks}>
    {of.length === 0 && <Quiet>{t.storage.noTasks}</Quiet>}
    {of.map(({ node, task }) => (
      <act.Task key={node + task.id} node={node} of={task} />
    ))}
  </Card>
);

function stateOfGroup(info: DiskGroupInfo, node: string): State {
  if (!info.imported) return info.importedBy ? ["unknown", t.state.unknown] : ["idle", t.storage.elsewhere];
  const wrong = live.status?.conditions.some((c) => c.node === node && diskGroupOf(c) === info.name);
  return wrong ? ["warn", t.state.degraded] : ["good", t.state.online];
}

export function Storage() {
  const known = useQuery("", survey, 2 * volumesEveryMs);
  const { name, state, disks, volumes, size, free } = t.column;
  return (
    <>
      <Heading title={t.storage.title} tools={<Actions of={act.administer(act.createDiskGroup())} />} />
      <Pool />
      <Answer of={known}>
        {({ groups, tasks, gaps }) => (
          <>
            <Gaps of={gaps} />
            <Card title={t.storage.groups}>
              {groups.length === 0 ? (
                <Quiet>{gaps.length > 0 ? t.storage.noneKnown : t.storage.empty}</Quiet>
              ) : (
                <Table
                  label={t.storage.groups}
                  head={[name, state, t.storage.at, disks, volumes, size, free]}
                  rows={groups.map(({ node, info }) => [
                    <a key="" href={href("storage", pageOf(info, node))}>
                      {info.name}
                    </a>,
                    <Badge key="" state={stateOfGroup(info, node)} />,
                    info.imported ? node : info.importedBy,
                    ...(info.imported
                      ? [info.disks, info.volumes, bytes(info.size), bytes(info.free)]
                      : ["", "", "", ""]),
                  ])}
                />
              )}
            </Card>
            {groups.length > 0 && <Tasks of={tasks} />}
          </>
        )}
      </Answer>
    </>
  );
}

const hues = 6;

/** It only serves the snapshots or the replica of another volume. */
const isInner = (v: VolumeInfo, all: Details) =>
  ["cache", "log"].includes(v.role) || all.replicas.some((r) => r.log === v.name);

/** Inner volumes are hidden until somebody asks, or until something is wrong with them. */
const isHidden = (v: VolumeInfo, all: Details) => isInner(v, all) && v.state === VolumeState.HEALTHY;

function Drawing({ all, showsInner }: { all: Details; showsInner: boolean }) {
  const { at, shown: of } = all;
  const total = (uses: DiskUse[]) => uses.reduce((sum, use) => sum + Number(use.length), 0);
  const largest = Math.max(1, ...of.maps.map((m) => total(m.uses)));
  const run = (use: DiskUse) => {
    const volume = of.volumes.findIndex((v) => v.name === use.volume || v.plexes.some((p) => p.volume === use.volume));
    const what = t.storage.kinds[use.kind] ?? (use.kind === "data" ? t.storage.copy(use.plex) : use.kind);
    const owner = of.volumes.find((v) => v.name === use.volume);
    const hidden = !showsInner && !!owner && isHidden(owner, all);
    const name = hidden ? t.storage.inner : use.volume ? `${use.volume} · ${what}` : t.storage.free;
    const shade = hidden ? "inner" : `hue${Math.max(volume, 0) % hues} ${use.kind === "data" ? "" : "minor"}`;
    return (
      <li
        key={String(use.offset)}
        class={use.volume ? shade : "free"}
        style={{ flexGrow: Number(use.length) / 1024 }}
        title={`${name} · ${bytes(use.length)}`}
      >
        <b>{name}</b> <span>{bytes(use.length)}</span>
      </li>
    );
  };
  return (
    <Paged of={of.disks}>
      {(disks) =>
        disks.map((disk) => {
          const uses = of.maps.find((m) => m.disk === disk.name)?.uses ?? [];
          return (
            <div key={disk.name} class="disk" role="group" aria-label={disk.name}>
              <div class="row">
                <b>{disk.name}</b>
                <Badge state={disk.failing ? ["warn", t.state.trouble] : diskState(disk.state)} />
                <span class="quiet">
                  {[disk.path, bytes(disk.size), ...disk.domains, disk.fault].filter(Boolean).join(" · ")}
                </span>
                <Actions small of={act.diskActions(at, disk)} />
              </div>
              <ol style={{ width: `${(100 * total(uses)) / largest}%` }}>{uses.map(run)}</ol>
            </div>
          );
        })
      }
    </Paged>
  );
}

const Copies = ({ of }: { of: VolumeInfo }) => (
  <>
    {of.plexes.map((p) => (
      <p key={`${p.volume} ${p.number}`} class="row">
        <Badge state={worded(p.state)} />
        {[
          `${t.storage.copy(p.number)} ${t.holds.on(p.disks.join(", "))}`,
          p.missing > 0 && t.storage.lacks(bytes(p.missing)),
          p.reason,
        ]
          .filter(Boolean)
          .join(" · ")}
      </p>
    ))}
  </>
);

function mountsOf(fs: ClusterFS): string {
  const mounted = fs.mounts.filter((m) => m.mounted);
  if (mounted.length === 0) return t.storage.unmounted;
  return t.storage.mounted(
    [...new Set(mounted.map((m) => m.mountPoint))],
    mounted.map((m) => m.node),
  );
}

function Volumes({ all, showsInner }: { all: Details; showsInner: boolean }) {
  const { at, shown, fileSystems, sites, replicas } = all;
  const row = (v: VolumeInfo) => {
    const fs = fileSystems.find((one) => one.volume === `${at.group}/${v.name}`);
    const replicated = replicas.some((r) => r.volumes.some((one) => one.name === v.name));
    const replicates = sites.length > 0 && !replicated && replicate(at, v.name, sites);
    const ordinary = !v.role && !isInner(v, all);
    return [
      <>
        <a href={href("map", `volume:${at.group}/${v.name}`)}>{v.name}</a>
        {fs && <Quiet>{mountsOf(fs)}</Quiet>}
      </>,
      <>
        <Badge state={volumeState(v.state)} />
        {[...v.conditions, fs?.trouble].map((c) => c && <Quiet key={c}>{c}</Quiet>)}
      </>,
      bytes(v.size),
      v.role || v.layout,
      <Copies key="" of={v} />,
      ordinary && <Actions key="" small of={[...act.volumeActions(at, v, fs), ...act.administer(replicates)]} />,
    ];
  };
  return (
    <Card title={t.column.volumes}>
      <Table
        label={t.column.volumes}
        head={[t.column.name, t.column.state, t.column.size, t.storage.layoutOf, t.storage.copies, t.action.actions]}
        rows={shown.volumes.filter((v) => v.role !== "snapshot" && (showsInner || !isHidden(v, all))).map(row)}
      />
    </Card>
  );
}

const Snapshots = ({ at, of }: { at: act.Place; of: SnapshotInfo[] }) => (
  <Card title={t.storage.snapshots}>
    <Table
      label={t.storage.snapshots}
      head={[t.column.name, t.column.state, t.storage.taken, t.storage.used, t.action.actions]}
      rows={of.toReversed().map((s) => [
        s.name,
        <>
          <Badge state={worded(s.state)} />
          {s.reason && <Quiet>{s.reason}</Quiet>}
        </>,
        s.taken && time(timestampMs(s.taken)),
        bytes(s.used),
        <Actions key="" small of={act.snapshotActions(at, s)} />,
      ])}
    />
  </Card>
);

/** Without a node, the group is a shared one, or the answering node's. */
async function details(api: Api, group: string, given: string | undefined, o: CallOptions) {
  const master = given ? "" : (await api.diskGroups.showCluster({}, o)).groups.find((g) => g.name === group)?.master;
  const node = given || master || (live.status?.source?.node ?? "");
  const there = onNode(node, o);
  const [shown, { tasks }, { snapshots }, { sites }, { replicas }, { fileSystems }] = await Promise.all([
    api.diskGroups.show({ name: group }, there),
    api.tasks.list({}, there),
    api.snapshots.list({ group }, there),
    api.sites.list({ group }, there),
    api.replicas.list({ group }, there),
    api.fileSystems.list({}, o),
  ]);
  return {
    at: { group, node, shared: shown.group?.shared ?? false },
    shown,
    fileSystems,
    tasks: tasks.filter((task) => task.volume.startsWith(`${group}/`)).map((task) => ({ node, task })),
    snapshots: snapshots.filter((s) => s.state !== "deleted"),
    sites: sites.filter((site) => !site.local).map((site) => site.name),
    replicas,
  };
}

type Details = Awaited<ReturnType<typeof details>>;

/** The name of a private disk group has its node: NAME@NODE. */
export function DiskGroup({ name }: { name: string }) {
  const [group = "", node] = name.split("@");
  const all = useQuery(name, (api, o) => details(api, group, node, o), volumesEveryMs);
  const [showsInner, showInner] = useState(false);
  const { at, shown } = all.data ?? {};
  const g = shown?.group;
  return (
    <>
      <Heading kind={t.storage.kind} title={group} tools={at && <Actions of={act.diskGroupActions(at)} />}>
        {g && (
          <span class="quiet">
            {t.holds.on(at?.node ?? "")} · {t.storage.summary(g.disks, g.volumes, bytes(g.free), bytes(g.size))}
          </span>
        )}
      </Heading>
      <Gaps of={[g?.outage ?? "", ...(g?.conditions ?? [])]} />
      <Answer of={all}>
        {(m) => (
          <>
            <Card
              title={t.storage.layout}
              tools={
                m.shown.volumes.some((v) => isInner(v, m)) && (
                  <Tick label={t.storage.showInner} value={showsInner} set={showInner} />
                )
              }
            >
              <Drawing all={m} showsInner={showsInner} />
            </Card>
            {m.shown.volumes.length > 0 && <Volumes all={m} showsInner={showsInner} />}
            {m.snapshots.length > 0 && <Snapshots at={m.at} of={m.snapshots} />}
            <Tasks of={m.tasks} />
          </>
        )}
      </Answer>
      {at?.node === live.status?.source?.node && (
        <History
          of={[
            ...(shown?.volumes ?? [])
              .filter((v) => !v.role)
              .slice(0, 3)
              .map((v) => ({
                title: `${t.storage.throughput}: ${v.name}`,
                name: "volume_bytes_total",
                labels: { volume: `${group}/${v.name}` },
                unit: bytes,
              })),
            { title: t.storage.freeSpace, name: "disk_group_free_bytes", labels: { disk_group: group }, unit: bytes },
          ]}
        />
      )}
    </>
  );
}
