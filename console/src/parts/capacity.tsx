// How much room the nodes and their disks have left.
import { onNode } from "../api";
import { bytes } from "../format";
import { Role } from "../gen/objects_pb";
import type { NodeInfo, StatusResponse } from "../gen/services_pb";
import { hasQuorum, live, may, members } from "../live";
import { useQuery } from "../query";
import { isSupporting, stateOfNode } from "../states";
import { t } from "../text";
import { Answer, Badge, Bar, Card, Gaps, href, Paged, Quiet, Table } from "./basics";
import { pageOf, survey } from "./diskgroups";
import { disksOf, Room, Used, usePool } from "./pool";

const usageEveryMs = 10_000;
const usagePatienceMs = 4000;
const diskGroupsEveryMs = 30_000;
/** So many nodes are shown, and asked, at once. */
const nodesAtOnce = 8;
/** A node's line names so many of its groups. */
const namedGroups = 3;

function runsOn(n: NodeInfo): string {
  const isShown = (name: string) => {
    const g = live.groups.get(name);
    return !g || !isSupporting(g);
  };
  const groups = n.groups.filter(isShown);
  return groups.length > namedGroups ? t.overview.groups(groups.length) : groups.join(", ");
}

function Nodes({ of: nodes }: { of: NodeInfo[] }) {
  const asked = may(Role.GUEST) ? nodes.map((n) => n.name).filter((node) => members().includes(node)) : [];
  const usage = useQuery(
    asked.join(),
    async (api, o) => {
      // A node that does not answer has no bars.
      const ask = (node: string) =>
        api.machine.usage({}, onNode(node, { ...o, timeoutMs: usagePatienceMs })).catch(() => undefined);
      return new Map(await Promise.all(asked.map(async (node) => [node, await ask(node)] as const)));
    },
    usageEveryMs,
  );
  const { processors, memory } = t.usage;
  const row = (n: NodeInfo) => {
    const m = usage.data?.get(n.name);
    const busy = m && t.usage.busy(Math.round((100 * m.busy) / (m.processors || 1)), m.processors);
    return [
      <span key="" class="row">
        <a class="name" href={href("node", n.name)}>
          {n.name}
        </a>
        <Badge state={stateOfNode(n)} />
      </span>,
      hasQuorum() && runsOn(n),
      m && <Bar key="" label={processors} value={m.busy} of={m.processors} text={busy ?? ""} />,
      m && (
        <Bar
          key=""
          label={memory}
          value={m.memoryUsed}
          of={m.memory}
          text={t.node.of(bytes(m.memoryUsed), bytes(m.memory))}
        />
      ),
    ];
  };
  return (
    <Table label={t.map.nodes} head={[t.column.node, t.overview.runs, processors, memory]} rows={nodes.map(row)} />
  );
}

/** The pool's disks, and the disk groups that have disks of their own. */
function Disks() {
  const pool = usePool();
  const served = useQuery(String(live.status?.epoch), survey, diskGroupsEveryMs);
  return (
    <Answer of={pool}>
      {({ nodes }) => {
        const disks = disksOf(nodes);
        const inPool = new Set(disks.flatMap(({ disk }) => disk.slices.map((slice) => slice.service)));
        const groups = served.data?.groups.filter(({ info }) => info.imported && !inPool.has(info.name)) ?? [];
        const silent = nodes.filter((n) => n.problem).map((n) => n.node);
        const rows = [
          ...disks.map(({ name, disk }) => [
            <a key="" href="#/storage">
              {name}
            </a>,
            <Room key="" name={name} disk={disk} />,
          ]),
          ...groups.map(({ node, info }) => [
            <a key="" href={href("storage", pageOf(info, node))}>
              {t.pool.diskGroup(info.name)}
            </a>,
            <Used key="" label={info.name} size={info.size} free={info.free} />,
          ]),
        ];
        return (
          <>
            {rows.length > 0 && <Table label={t.column.disks} head={[t.pool.disk, t.pool.room]} rows={rows} />}
            {rows.length + silent.length === 0 && served.data?.gaps.length === 0 && <Quiet>{t.pool.noDisks}</Quiet>}
            {silent.length > 0 && <Gaps of={[t.pool.unknownOn(silent)]} />}
          </>
        );
      }}
    </Answer>
  );
}

export const Capacity = ({ status }: { status: StatusResponse }) => (
  <div class="beside larger">
    <Card title={t.map.nodes}>
      <Paged of={status.nodes} size={nodesAtOnce}>
        {(some) => <Nodes of={some} />}
      </Paged>
    </Card>
    {may(Role.GUEST) && (
      <Card title={t.column.disks}>
        <Disks />
      </Card>
    )}
  </div>
);
