// What the overview and a service's page both show of a service: its state, fill level and protection.
import { eraseKept } from "../actions/services";
import { administer } from "../actions/storage";
import { age, bytes, time } from "../format";
import { Assurance, type Promise as Promised } from "../gen/health_pb";
import { RecipeStorage, type ServiceInfo } from "../gen/recipes_pb";
import { type Run, Run_State } from "../gen/runs_pb";
import { type GroupInfo, GroupState, Health } from "../gen/services_pb";
import { hasQuorum, live } from "../live";
import { useFollowing } from "../query";
import { groupState, known, type State, unknown } from "../states";
import { t } from "../text";
import { Badge, Bar, Gaps, href, Quiet, Refusal, Table } from "./basics";
import { Actions } from "./buttons";

const s = t.service;

/** Fill levels and copies change without the cluster's log. */
export const servicesEveryMs = 5000;
const keptEveryMs = 60_000;

export const isService = (g: GroupInfo) => g.service === g.name;

const hasServices = () => [...live.groups.values()].some(isService);

export const isMirrored = (info: ServiceInfo) => [RecipeStorage.FILES, RecipeStorage.VOLUME].includes(info.storage);

const conditionsOf = (service: string) =>
  (live.status?.conditions ?? []).filter((c) => live.groups.get(c.group)?.service === service);

/** The site that has a service now, unless that is this one. */
function otherHolder(service: string): string {
  const holder = live.status?.globalGroups.find((g) => g.name === service)?.holder ?? "";
  return holder === live.status?.cluster ? "" : holder;
}

export function stateOfService(g: GroupInfo): State {
  if (!hasQuorum()) return unknown;
  if (g.state === GroupState.OFFLINE && otherHolder(g.name)) return ["idle", t.sites.standsBy];
  const ails = conditionsOf(g.name).some((c) => c.health > Health.HEALTHY);
  return g.state === GroupState.ONLINE && ails ? ["warn", t.state.degraded] : groupState(g.state);
}

export function Place({ of: g }: { of: GroupInfo }) {
  if (!hasQuorum()) return null;
  if (g.activeOn.length === 0) return <>{otherHolder(g.name) && s.atSite(otherHolder(g.name))}</>;
  return (
    <span class="row">
      {g.activeOn.map((node) => (
        <a key={node} href={href("node", node)}>
          {node}
        </a>
      ))}
    </span>
  );
}

export function Fill({ of: info }: { of: ServiceInfo }) {
  const { space } = info;
  if (!space?.sizeBytes) return <>{info.size > 0 && bytes(info.size)}</>;
  const used = space.sizeBytes - space.freeBytes;
  const text = s.full(Number((100n * used) / space.sizeBytes), bytes(info.size || space.sizeBytes));
  const isLow = conditionsOf(info.name).some((c) => ["space-low", "space-out"].includes(c.code));
  return <Bar label={s.data} value={used} of={space.sizeBytes} tone={isLow ? "warn" : "busy"} text={text} />;
}

export function stateOfPromise(p: Promised): State {
  const ofFailure = p.site ? s.takesOver(p.site) : s.survives(p.zone ? s.zone(p.zone) : p.node);
  const [holds, unproven, broken] = p.code === "restorable" ? s.restorable : ofFailure;
  if (p.state === Assurance.HOLDS) return known(["good", holds]);
  return p.state === Assurance.BROKEN ? ["warn", broken] : ["unknown", unproven];
}

export function stateOfCopies({ copies, wantedCopies }: ServiceInfo): State {
  if (wantedCopies === 0 || !hasQuorum()) return ["unknown", s.copiesUnknown];
  const isWhole = copies.length === wantedCopies && wantedCopies > 1;
  return [isWhole ? "good" : "warn", s.copies(copies.length, wantedCopies)];
}

/** A site about which nothing is promised is not known to be ready. */
function sitesWithoutPromise(info: ServiceInfo): State[] {
  const isOpen = (site: string) => site !== otherHolder(info.name) && !info.promises.some((p) => p.site === site);
  return info.otherSites.filter(isOpen).map((site) => ["unknown", s.takesOver(site)[1]]);
}

function Protection({ of: info }: { of: ServiceInfo }) {
  const copies = isMirrored(info) ? [stateOfCopies(info)] : [];
  const states = [...copies, ...info.promises.map(stateOfPromise), ...sitesWithoutPromise(info)];
  return (
    <div class="row small">
      {states.map((state) => (
        <Badge key={state[1]} state={state} />
      ))}
      {info.wantedCopies > 0 && (
        <span class="quiet">{info.snapshotMs ? s.lastSnapshot(age(info.snapshotMs)) : s.noSnapshot}</span>
      )}
    </div>
  );
}

/** The states are live. The rest follows, and does not hold them up. */
export function ServiceList({ of: groups }: { of: GroupInfo[] }) {
  // Without services only kept data can be listed, which is not worth a question after each change.
  const follows = hasServices();
  const everyMs = follows ? servicesEveryMs : keptEveryMs;
  const all = useFollowing("", (api, o) => api.recipes.listServices({ promises: true }, o), everyMs, follows);
  const infos = new Map(all.data?.services.map((info) => [info.name, info]));
  const row = (g: GroupInfo) => {
    const info = infos.get(g.name);
    return [
      <>
        <a class="name" href={href("service", g.name)}>
          {g.name}
        </a>
        <Quiet>{info?.recipe}</Quiet>
      </>,
      <span key="" class="row small">
        <Badge state={stateOfService(g)} />
        {g.frozen && <Badge state={["held", t.state.frozen]} />}
      </span>,
      info?.address.split("/")[0],
      <Place key="" of={g} />,
      info && <Fill key="" of={info} />,
      info && <Protection key="" of={info} />,
    ];
  };
  const head = [s.kind, t.column.state, t.node.address, t.column.node, s.data, s.protection];
  return (
    <>
      {groups.length > 0 && all.problem && <Refusal problem={all.problem} />}
      {groups.length > 0 && all.staleSince && <Gaps of={[t.connection.staleSince(time(all.staleSince))]} />}
      {groups.length > 0 && <Table label={s.title} head={head} rows={groups.map(row)} />}
      {all.data?.kept.map(({ name, size }) => (
        <div key={name} class="row spread" role="group" aria-label={name}>
          <Quiet>{s.kept(name, bytes(size))}</Quiet>
          <Actions small of={administer(eraseKept(name))} />
        </div>
      ))}
    </>
  );
}

const lockPrefix = "service/";

export const serviceOfRun = (run: Run) => (run.lock.startsWith(lockPrefix) ? run.lock.slice(lockPrefix.length) : "");

export const describeRun = (run: Run) =>
  [run.title, run.steps.find((step) => step.state === Run_State.RUNNING)?.title].filter(Boolean).join(": ");

/** The operations on services that go on now, whoever has begun them. */
export function useServiceRuns(): Run[] {
  const any = hasServices();
  const all = useFollowing(String(any), async (api, o) => (any ? api.runs.list({}, o) : null), servicesEveryMs);
  return all.data?.runs.filter(serviceOfRun) ?? [];
}
