// One sentence, what is wrong, the services and other groups, and the room that is left.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { createService } from "../actions/services";
import { Role, Severity } from "../gen/objects_pb";
import type { Run } from "../gen/runs_pb";
import { type Condition, type GroupInfo, GroupState, Health, type StatusResponse } from "../gen/services_pb";
import { hasQuorum, live, may } from "../live";
import { Answer, Badge, Card, EventList, Icon, Mention, Quiet, Search, Sentences, Tick } from "../parts/basics";
import { Actions } from "../parts/buttons";
import { Capacity } from "../parts/capacity";
import { Matrix } from "../parts/matrix";
import { describeRun, isService, ServiceList, serviceOfRun, useServiceRuns } from "../parts/services";
import { useQuery } from "../query";
import {
  diskGroupOf,
  groupState,
  health,
  isSupporting,
  isTroubled,
  known,
  severity,
  type State,
  stateOfNode,
} from "../states";
import { t } from "../text";

const cells = (g: GroupInfo) => new Map(g.nodes.map((on) => [on.node, known(groupState(on.state), on.node)]));

const Line = (p: { state: State; page: string; name: string; text: string }) => (
  <span class="line">
    <Badge state={p.state} terse />
    <span>
      <Mention page={p.page} name={p.name} text={p.text} />
    </span>
  </span>
);

const Lines = ({ title, of }: { title: string; of: ComponentChildren[] }) =>
  of.length === 0 ? null : (
    <Card title={title}>
      <div class="plain">
        <Sentences of={of} />
      </div>
    </Card>
  );

function pageOf(c: Condition) {
  if (diskGroupOf(c)) return { page: "storage", name: `${diskGroupOf(c)}@${c.node}` };
  const service = live.groups.get(c.group)?.service;
  if (service) return { page: "service", name: service };
  return c.group ? { page: "group", name: c.group } : { page: "node", name: c.node };
}

const conditionLine = (c: Condition) => (
  <Line
    key={c.id + c.message}
    state={c.acknowledged ? ["held", t.overview.acknowledged(c.acknowledged.by)] : severity(c.severity)}
    {...pageOf(c)}
    text={c.message}
  />
);

/** A group that starts or stops because somebody has asked for that is listed as work. */
const isWork = (c: Condition, status: StatusResponse) =>
  c.code === "group-changing" &&
  status.operations.some(
    (op) => op.group === c.group || status.groups.some((g) => g.name === c.group && g.operation === op.id),
  );

/** The notes below the verdict have told it, as an effect of another one. */
const isFolded = (c: Condition) => c.cause !== "" && c.inVerdict && c.health !== Health.FAILED;

const attention = (status: StatusResponse) =>
  status.conditions.filter((c) => c.health > Health.HEALTHY && !isFolded(c) && !isWork(c, status)).map(conditionLine);

const workLine = (id: string, page: string, name: string, text: string) => (
  <Line key={id} state={known(["busy", t.overview.running])} page={page} name={name} text={text} />
);

const underWay = (status: StatusResponse, runs: Run[]) => [
  ...runs.map((run) => workLine(run.id, "service", serviceOfRun(run), describeRun(run))),
  ...status.operations.map((op) =>
    workLine(String(op.id), op.group ? "group" : "node", op.group || op.node, op.message || t.overview.running),
  ),
];

const warnings = (status: StatusResponse) =>
  status.conditions
    .filter((c) => c.severity >= Severity.WARNING && c.health <= Health.HEALTHY && !isFolded(c))
    .map(conditionLine);

function Note({ group }: { group: GroupInfo }) {
  if (group.frozen) return <Badge state={["held", t.state.frozen]} />;
  if (group.heldOffline) return <Badge state={["idle", t.hold[2]]} />;
  if (!hasQuorum()) return <Badge state={["unknown", t.state.unknown]} />;
  return group.state === GroupState.ONLINE ? null : <Badge state={groupState(group.state)} />;
}

function CreateService() {
  const recipes = useQuery("", (api, o) => api.recipes.list({}, o), 60_000).data?.recipes;
  return <Actions of={recipes ? [createService(recipes)] : []} />;
}

const troubledFirst = (a: GroupInfo, b: GroupInfo) =>
  Number(isTroubled(b)) - Number(isTroubled(a)) || (a.name < b.name ? -1 : 1);

/** No recipe has made it, and it works for no other group. */
const isPlain = (g: GroupInfo) => g.service === "" && !g.runsVolumes;

/** The groups that are no service. Those that only work for others are hidden while they are well. */
function Groups({ status, groups, showsAll }: { status: StatusResponse; groups: GroupInfo[]; showsAll: boolean }) {
  const shown = groups.filter((g) => showsAll || isPlain(g) || (isSupporting(g) && isTroubled(g)));
  if (shown.length === 0) return null;
  const nodes = status.nodes.map((n) => ({ name: n.name, state: stateOfNode(n) }));
  return (
    <Card title={showsAll || !status.groups.some(isService) ? t.overview.placement : t.overview.otherGroups}>
      <Matrix nodes={nodes} groups={shown} cells={cells} note={(g) => <Note group={g} />} />
    </Card>
  );
}

export function Overview({ status }: { status: StatusResponse }) {
  const [filter, setFilter] = useState("");
  const [showsAll, showAll] = useState(false);
  const events = useQuery("", (api, o) => api.events.list({ limit: 6 }, o));
  const runs = useServiceRuns();
  const [tone, word] = health(status.health);
  const groups = status.groups
    .filter((g) => g.name.toLowerCase().includes(filter.trim().toLowerCase()))
    .toSorted(troubledFirst);
  return (
    <>
      <header class={`verdict ${tone}`} aria-live="polite">
        <Icon tone={tone} />
        <div>
          <p class="kind">{word === t.state.atRisk ? t.overview.atRisk : word}</p>
          <h1>{status.verdict.replace(/^(healthy|degraded|failed): /, "")}</h1>
          {status.notes.map((note) => (
            <p key={note}>{note}</p>
          ))}
        </div>
      </header>
      <Lines title={t.overview.attention} of={attention(status)} />
      <Lines title={t.overview.running} of={underWay(status, runs)} />
      <Card
        title={t.service.title}
        tools={
          <>
            {!status.groups.every(isPlain) && <Tick label={t.overview.allGroups} value={showsAll} set={showAll} />}
            <Search label={t.overview.filter} value={filter} set={setFilter} />
            {may(Role.ADMINISTRATOR) && <CreateService />}
          </>
        }
      >
        {!status.groups.some(isService) && <Quiet>{t.service.none}</Quiet>}
        {filter && groups.length === 0 && <Quiet>{t.overview.noMatch}</Quiet>}
        <ServiceList of={groups.filter(isService)} />
      </Card>
      <Groups status={status} groups={groups} showsAll={showsAll} />
      <Lines title={t.overview.warnings} of={warnings(status)} />
      <Capacity status={status} />
      <Card title={t.overview.recent}>
        <Answer of={events}>{(m) => <EventList of={m.events.toReversed()} />}</Answer>
      </Card>
    </>
  );
}
