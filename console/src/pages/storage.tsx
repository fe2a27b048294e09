// Disk groups: what lies where, the copies, and the tasks.
import { Code } from "@connectrpc/connect";
import { bytes, duration } from "../format";
import type { DiskUse, ShowDiskGroupResponse, TaskInfo } from "../gen/volumes_pb";
import { Answer, Badge, Card, Gauge, Heading, href, Notice, Paged, Quiet, Table } from "../parts/basics";
import { History } from "../parts/history";
import { useQuery } from "../query";
import { diskState, type State, volumeState, worded } from "../states";
import { t } from "../text";

/** The volume manager changes without the cluster's log, so its pages ask at this interval. */
export const volumesEveryMs = 2000;

const Tasks = ({ of }: { of: TaskInfo[] }) => (
  <Card title={t.storage.tasks}>
    {of.length === 0 && <Quiet>{t.storage.noTasks}</Quiet>}
    {of.map((task) => (
      <Gauge key={task.id} label={`${task.kind} ${task.volume}`} value={task.done} of={task.total}>
        {[
          t.node.of(bytes(task.done), bytes(task.total)),
          task.paused ? t.state.paused : `${bytes(task.rate)}/s`,
          task.left && t.storage.left(duration(task.left)),
        ]
          .filter(Boolean)
          .join(" · ")}
      </Gauge>
    ))}
  </Card>
);

export function Storage() {
  const known = useQuery(
    "",
    async (api, o) => {
      const [list, cluster, tasks] = await Promise.all([
        api.diskGroups.list({}, o),
        api.diskGroups.showCluster({}, o),
        api.tasks.list({}, o),
      ]);
      const names = [...new Set([...list.groups, ...cluster.groups].map((g) => g.name))].toSorted();
      const groups = await Promise.all(
        names.map(async (name) => {
          const here = list.groups.find((g) => g.name === name);
          const master = cluster.groups.find((g) => g.name === name)?.master;
          // Only the node that serves a disk group knows how it is.
          const info =
            master && !here?.imported ? (await api.diskGroups.show({ name }, o).catch(() => undefined))?.group : here;
          return { name, info, at: master || (here?.imported ? cluster.node : here?.importedBy) };
        }),
      );
      return { groups, tasks: tasks.tasks };
    },
    2 * volumesEveryMs,
  );
  const none = known.problem?.code === Code.NotFound || known.data?.groups.length === 0;
  return (
    <>
      <Heading title={t.storage.title} />
      {none ? (
        <Card title={t.storage.groups}>
          <Quiet>{t.storage.empty}</Quiet>
        </Card>
      ) : (
        <Answer of={known}>
          {({ groups, tasks }) => (
            <>
              <Card title={t.storage.groups}>
                <Table
                  label={t.storage.groups}
                  head={[
                    t.column.name,
                    t.column.state,
                    t.storage.at,
                    t.column.disks,
                    t.column.volumes,
                    t.column.size,
                    t.column.free,
                  ]}
                  rows={groups.map(({ name, info, at }) => {
                    const wrong = !info || info.disksMissing > 0 || info.conditions.length > 0 || info.outage !== "";
                    const state: State = !at
                      ? ["idle", t.storage.elsewhere]
                      : wrong
                        ? ["warn", t.state.degraded]
                        : ["good", t.state.online];
                    return [
                      <a key="" href={href("storage", name)}>
                        {name}
                      </a>,
                      <Badge key="" state={state} />,
                      at,
                      info?.disks,
                      info?.volumes,
                      info && bytes(info.size),
                      info && bytes(info.free),
                    ];
                  })}
                />
              </Card>
              <Tasks of={tasks} />
            </>
          )}
        </Answer>
      )}
    </>
  );
}

const hues = 6;

function Drawing({ of }: { of: ShowDiskGroupResponse }) {
  const total = (uses: DiskUse[]) => uses.reduce((sum, use) => sum + Number(use.length), 0);
  const largest = Math.max(1, ...of.maps.map((m) => total(m.uses)));
  const run = (use: DiskUse) => {
    const volume = of.volumes.findIndex((v) => v.name === use.volume || v.plexes.some((p) => p.volume === use.volume));
    const what = t.storage.kinds[use.kind] ?? (use.kind === "data" ? t.storage.copy(use.plex) : use.kind);
    const name = use.volume ? `${use.volume} · ${what}` : t.storage.free;
    return (
      <li
        key={String(use.offset)}
        class={use.volume ? `hue${Math.max(volume, 0) % hues} ${use.kind === "data" ? "" : "minor"}` : "free"}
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
            <div key={disk.name} class="disk">
              <div class="row">
                <b>{disk.name}</b>
                <Badge state={disk.failing ? ["warn", t.state.trouble] : diskState(disk.state)} />
                <span class="quiet">{[bytes(disk.size), ...disk.domains, disk.fault].filter(Boolean).join(" · ")}</span>
              </div>
              <ol style={{ width: `${(100 * total(uses)) / largest}%` }}>{uses.map(run)}</ol>
            </div>
          );
        })
      }
    </Paged>
  );
}

export function DiskGroup({ name }: { name: string }) {
  const shown = useQuery(name, (api, o) => api.diskGroups.show({ name }, o), volumesEveryMs);
  const tasks = useQuery(name, (api, o) => api.tasks.list({}, o), volumesEveryMs);
  const g = shown.data?.group;
  return (
    <>
      <Heading kind={t.storage.kind} title={name}>
        {g && <span class="quiet">{t.storage.summary(g.disks, g.volumes, bytes(g.free), bytes(g.size))}</span>}
      </Heading>
      {[g?.outage, ...(g?.conditions ?? [])].filter(Boolean).map((text) => (
        <Notice key={text} tone="warn">
          {text}
        </Notice>
      ))}
      <Answer of={shown}>
        {(m) => (
          <>
            <Card title={t.storage.layout}>
              <Drawing of={m} />
            </Card>
            <Card title={t.column.volumes}>
              <Table
                label={t.column.volumes}
                head={[t.column.name, t.column.state, t.column.size, t.storage.layoutOf, t.storage.copies]}
                rows={m.volumes.map((v) => [
                  <a key="" href={href("map", `volume:${name}/${v.name}`)}>
                    {v.name}
                  </a>,
                  <>
                    <Badge state={volumeState(v.state)} />
                    {v.conditions.map((c) => (
                      <Quiet key={c}>{c}</Quiet>
                    ))}
                  </>,
                  bytes(v.size),
                  v.role || v.layout,
                  v.plexes.map((p) => (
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
                  )),
                ])}
              />
            </Card>
          </>
        )}
      </Answer>
      <Answer of={tasks}>{(m) => <Tasks of={m.tasks.filter((task) => task.volume.startsWith(`${name}/`))} />}</Answer>
      <History
        of={[
          ...(shown.data?.volumes ?? [])
            .filter((v) => !v.role)
            .slice(0, 3)
            .map((v) => ({
              title: `${t.storage.throughput}: ${v.name}`,
              name: "volume_bytes_total",
              labels: { volume: `${name}/${v.name}` },
              unit: bytes,
            })),
          { title: t.storage.freeSpace, name: "disk_group_free_bytes", labels: { disk_group: name }, unit: bytes },
        ]}
      />
    </>
  );
}
