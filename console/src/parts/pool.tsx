// The disks from which services take their space.
import { addToPool, removeFromPool } from "../actions/pool";
import { administer } from "../actions/storage";
import { bytes } from "../format";
import type { NodePool, PoolDisk } from "../gen/pool_pb";
import { live } from "../live";
import { useQuery } from "../query";
import { t } from "../text";
import { Answer, Badge, Bar, Card, Gaps, href, Quiet, Table } from "./basics";
import { Actions } from "./buttons";

/** Each node reads its partition tables for this. */
const poolEveryMs = 15_000;

export const usePool = () => useQuery(String(live.status?.epoch), (api, o) => api.recipes.listPool({}, o), poolEveryMs);

export const disksOf = (nodes: NodePool[]) =>
  nodes.flatMap(({ node, disks }) => disks.map((disk) => ({ name: `${node}:${disk.path}`, disk })));

export const gapsOf = (nodes: NodePool[]) => nodes.map(({ node, problem }) => problem && `${node}: ${problem}`);

export const Used = ({ label, size, free }: { label: string; size: bigint; free: bigint }) => (
  <Bar label={label} value={size - free} of={size} text={t.pool.free(bytes(free), bytes(size))} />
);

export const Room = ({ name, disk }: { name: string; disk: PoolDisk }) =>
  disk.problem ? (
    <>
      <Badge state={["bad", t.state.missing]} />
      <Quiet>{disk.problem}</Quiet>
    </>
  ) : (
    <Used label={name} size={disk.size} free={disk.free} />
  );

function Users({ of }: { of: PoolDisk }) {
  const sizes = new Map<string, bigint>();
  for (const { service, size } of of.slices) sizes.set(service, (sizes.get(service) ?? 0n) + size);
  return (
    <span class="row">
      {[...sizes].map(([service, size]) => (
        <span key={service}>
          <a href={href("service", service)}>{service}</a> {bytes(size)}
        </span>
      ))}
    </span>
  );
}

export function Pool() {
  const pool = usePool();
  const row = ({ name, disk }: { name: string; disk: PoolDisk }) => [
    name,
    <Room key="" name={name} disk={disk} />,
    disk.slices.length > 0 && <Users key="" of={disk} />,
    <Actions key="" small of={administer((disk.slices.length === 0 || disk.problem !== "") && removeFromPool(name))} />,
  ];
  const head = [t.pool.disk, t.pool.room, t.pool.usedBy, t.action.actions];
  return (
    <Card title={t.pool.title} tools={<Actions of={administer(addToPool())} />}>
      <Answer of={pool}>
        {({ nodes }) => (
          <>
            <Gaps of={gapsOf(nodes)} />
            {disksOf(nodes).length > 0 ? (
              <Table label={t.pool.title} head={head} rows={disksOf(nodes).map(row)} />
            ) : (
              !gapsOf(nodes).some(Boolean) && <Quiet>{t.pool.empty}</Quiet>
            )}
          </>
        )}
      </Answer>
    </Card>
  );
}
