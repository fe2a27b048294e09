// A group: its resources as a graph, and why beside it.
import { useState } from "preact/hooks";
import { groupActions, resourceActions } from "../actions/groups";
import { seconds, time } from "../format";
import { Role } from "../gen/objects_pb";
import type { ExplainGroupResponse, ResourceInfo } from "../gen/services_pb";
import { hasQuorum, may, useLive } from "../live";
import { Answer, Badge, Card, Choice, Heading, Holds, href, Mention, Quiet, Sentences } from "../parts/basics";
import { Actions } from "../parts/buttons";
import { type Box, Graph } from "../parts/graph";
import { History } from "../parts/history";
import { Guest, Log } from "../parts/machine";
import { useQuery } from "../query";
import { groupState, known, resourceState, unknown } from "../states";
import { t } from "../text";

const guestTypes = ["VirtualMachine", "Libvirt", "Container"];

const boxOf = ({ resource, nodes }: ResourceInfo, node: string): Box => ({
  id: resource?.name ?? "",
  name: resource?.name ?? "",
  kind: resource?.type ?? "",
  state: known(resourceState(nodes.find((on) => on.node === node)?.status), node),
  needs: [
    ...(resource?.requires ?? []).map((id) => ({ id })),
    ...(resource?.requiresAtLeast ?? []).flatMap((some) => some.of.map((id) => ({ id, loose: true }))),
  ],
});

const Why = ({ of }: { of: ExplainGroupResponse }) => (
  <>
    <p class="lead">{of.summary}</p>
    <Sentences of={of.reasons} />
    <Holds of={of.holds} />
    <Sentences title={t.group.whatIf} of={of.whatIf} />
    <Sentences
      title={t.group.notThere}
      of={of.notThere.map((r) => (
        <Mention key={r.node} page="node" name={r.node} text={r.reason} />
      ))}
    />
    <Sentences
      title={t.group.decisions}
      of={of.decisions.slice(0, 4).map((d) => (
        <>
          <time>{time(d.timeMs)}</time> <b>{d.action}</b>: {d.reasons[0]}
        </>
      ))}
    />
  </>
);

function Resource({ info, node }: { info: ResourceInfo; node: string }) {
  const { group } = info;
  const resource = info.resource?.name ?? "";
  const state = info.nodes.find((on) => on.node === node)?.status?.state;
  const why = useQuery(`${resource} ${node}`, (api, o) => api.explain.resource({ group, resource, node }, o));
  return (
    <Card
      title={t.overview.resource(resource, node)}
      tools={<Actions of={resourceActions(group, resource, node, state)} />}
    >
      <Answer of={why}>
        {({ summary, nodes: [on] }) => (
          <>
            <p class="lead">{summary}</p>
            <Sentences of={on?.reasons ?? []} />
            <Sentences title={t.group.waitsFor} of={on?.chain ?? []} />
            <Holds of={on?.holds ?? []} />
          </>
        )}
      </Answer>
      <Sentences
        title={t.group.attributes}
        of={Object.entries(info.resource?.attributes ?? {})
          .toSorted()
          .map(([key, value]) => (
            <>
              {key} <code>{value}</code>
            </>
          ))}
      />
    </Card>
  );
}

export function Group({ name }: { name: string }) {
  const { groups, status } = useLive();
  const shown = useQuery(name, (api, o) => api.groups.show({ group: name }, o));
  const why = useQuery(name, (api, o) => api.explain.group({ group: name }, o));
  const types = useQuery(String(status?.configRevision), (api, o) => api.types.list({}, o), 600_000);
  const [chosen, choose] = useState("");
  const [selected, select] = useState("");
  const group = groups.get(name);
  if (!group)
    return (
      <>
        <Heading kind={t.group.kind} title={name} />
        <Answer of={shown}>{() => null}</Answer>
      </>
    );
  const node = chosen || group.activeOn[0] || group.nodes.find((on) => on.faulted)?.node || group.nodes[0]?.node || "";
  const resources = shown.data?.resources ?? [];
  const resource = resources.find((r) => r.resource?.name === selected);
  const migrates = resources.some((r) =>
    types.data?.types.some((type) => type.migrate && type.name === r.resource?.type),
  );
  const guests = resources.flatMap(({ resource: r }) => (r && guestTypes.includes(r.type) ? [r] : []));
  const labels = { group: name };
  return (
    <>
      <Heading kind={t.group.kind} title={name} tools={<Actions of={groupActions(group, migrates)} />}>
        <Badge state={hasQuorum() ? groupState(group.state) : unknown} />
        {group.frozen && <Badge state={["held", t.state.frozen]} />}
        {hasQuorum() && group.activeOn.length > 0 && <span class="quiet">{t.holds.on(group.activeOn.join(", "))}</span>}
        {group.service && <a href={href("service", group.service)}>{t.service.toService(group.service)}</a>}
      </Heading>
      <div class="beside">
        <Card
          title={t.group.resources}
          tools={
            <Choice
              label={t.group.shownOn}
              value={node}
              set={choose}
              options={group.nodes.map((on) => [on.node, `${on.node} · ${known(groupState(on.state), on.node)[1]}`])}
            />
          }
        >
          <Answer of={shown}>
            {() =>
              resources.length === 0 ? (
                <Quiet>{t.group.empty}</Quiet>
              ) : (
                <Graph
                  label={t.group.resources}
                  boxes={resources.map((r) => boxOf(r, node))}
                  selected={selected}
                  select={select}
                />
              )
            }
          </Answer>
          <Quiet>
            {t.group.arrows} {may(Role.GUEST) && <a href={href("map", `group:${name}`)}>{t.group.onMap}</a>}
          </Quiet>
        </Card>
        <div class="stack">
          {resource && <Resource info={resource} node={node} />}
          {group.activeOn.includes(node) &&
            guests.map((r) => (
              <Guest key={r.name} group={name} resource={r.name} node={node} machine={r.type !== "Container"} />
            ))}
          <Card title={t.group.why}>
            <Answer of={why}>{(data) => <Why of={data} />}</Answer>
          </Card>
        </div>
      </div>
      {resource && may(Role.OPERATOR, name) && (
        <Log
          title={t.log.of(t.overview.resource(selected, node))}
          node={node}
          ask={(api, o) => api.machine.resourceLog({ group: name, resource: selected }, o)}
        />
      )}
      <History
        of={[
          { title: t.group.here, name: "group_state", labels: { ...labels, state: "online" } },
          { title: t.group.monitors, name: "resource_monitor_seconds", labels, unit: seconds },
        ]}
      />
    </>
  );
}
