// One sentence, what is wrong, and what runs where.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { createService } from "../actions/services";
import { Role, Severity } from "../gen/objects_pb";
import { type GroupInfo, GroupState, NodePhase, type StatusResponse } from "../gen/services_pb";
import { hasQuorum, may } from "../live";
import { Answer, Badge, Card, EventList, Icon, Mention, Quiet, Search, Sentences } from "../parts/basics";
import { Actions } from "../parts/buttons";
import { Matrix } from "../parts/matrix";
import { type Trouble, useStorageTrouble } from "../parts/storagetrouble";
import { useQuery } from "../query";
import { groupState, health, known, severity, type State, stateOfNode } from "../states";
import { t } from "../text";

const troubled = (g: GroupInfo) => g.brief !== "" || ![GroupState.ONLINE, GroupState.OFFLINE].includes(g.state);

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

/** A group that starts, stops or moves because somebody has asked for that is no problem. */
const works = (g: GroupInfo, status: StatusResponse) =>
  status.operations.some((op) => op.group === g.name || op.id === g.operation) &&
  !status.failed.some((f) => f.group === g.name) &&
  [GroupState.ONLINE, GroupState.OFFLINE, GroupState.STARTING, GroupState.STOPPING].includes(g.state);

/** What is not as it should be. */
const attention = (status: StatusResponse) => [
  ...status.nodes
    .filter((n) => n.phase !== NodePhase.RUNNING)
    .map((n) => (
      <Line
        key={`node ${n.name}`}
        state={stateOfNode(n)}
        page="node"
        name={n.name}
        text={n.waitingForProof || stateOfNode(n)[1]}
      />
    )),
  ...status.groups
    .filter((g) => troubled(g) && !works(g, status))
    .map((g) => (
      <Line
        key={`group ${g.name}`}
        state={
          [GroupState.ONLINE, GroupState.OFFLINE].includes(g.state) ? ["warn", t.state.warning] : groupState(g.state)
        }
        page="group"
        name={g.name}
        text={g.brief || groupState(g.state)[1]}
      />
    )),
];

const storageLine = ({ state, group, text }: Trouble) => (
  <Line key={group + text} state={state} page="storage" name={group} text={text} />
);

const underWay = (status: StatusResponse) =>
  status.operations.map((op) => (
    <Line
      key={op.id}
      state={known(["busy", t.overview.running])}
      page={op.group ? "group" : "node"}
      name={op.group || op.node}
      text={op.message || t.overview.running}
    />
  ));

const warnings = (status: StatusResponse) =>
  status.conditions
    .filter((c) => c.severity >= Severity.WARNING && !status.nodes.some((n) => n.waitingForProof === c.message))
    .map((c) => (
      <Line key={c.node + c.message} state={severity(c.severity)} page="node" name={c.node} text={c.message} />
    ));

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

export function Overview({ status }: { status: StatusResponse }) {
  const [filter, setFilter] = useState("");
  const events = useQuery("", (api, o) => api.events.list({ limit: 6 }, o));
  const storage = useStorageTrouble();
  const [tone, word] = health(status.health);
  const groups = status.groups
    .filter((g) => g.name.toLowerCase().includes(filter.trim().toLowerCase()))
    .toSorted((a, b) => Number(troubled(b)) - Number(troubled(a)) || (a.name < b.name ? -1 : 1));
  const nodes = status.nodes.map((n) => ({
    name: n.name,
    state: stateOfNode(n),
    note: [t.overview.groups(n.groups.length), n.leader && hasQuorum() && t.state.leader.toLowerCase(), n.site]
      .filter(Boolean)
      .join(" · "),
  }));
  return (
    <>
      <header class={`verdict ${tone}`} aria-live="polite">
        <Icon tone={tone} />
        <div>
          <p class="kind">{word === t.state.atRisk ? t.overview.atRisk : word}</p>
          <h1>{status.verdict.replace(/^(healthy|degraded|failed): /, "")}</h1>
        </div>
      </header>
      <Lines title={t.overview.attention} of={[...attention(status), ...storage.map(storageLine)]} />
      <Lines title={t.overview.running} of={underWay(status)} />
      <Card
        title={t.overview.placement}
        tools={
          <>
            <Search label={t.overview.filter} value={filter} set={setFilter} />
            {may(Role.ADMINISTRATOR) && <CreateService />}
          </>
        }
      >
        <Matrix nodes={nodes} groups={groups} cells={cells} note={(g) => <Note group={g} />} />
        {groups.length === 0 && <Quiet>{filter ? t.overview.noMatch : t.overview.noGroups}</Quiet>}
      </Card>
      <Lines title={t.overview.warnings} of={warnings(status)} />
      <Card title={t.overview.recent}>
        <Answer of={events}>{(m) => <EventList of={m.events.toReversed()} />}</Answer>
      </Card>
    </>
  );
}
