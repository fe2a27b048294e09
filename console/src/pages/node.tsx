// A node: what runs there and why, and what its loss would do.
import { nodeActions } from "../actions/groups";
import { duration, number, seconds } from "../format";
import { Role } from "../gen/objects_pb";
import { type GroupReason, type LinkInfo, LinkState } from "../gen/services_pb";
import { may, members, useLive } from "../live";
import { Answer, Badge, Card, EventList, Gauge, Heading, Holds, Mention, Sentences, Table } from "../parts/basics";
import { Actions } from "../parts/buttons";
import { History } from "../parts/history";
import { Log, NodeUsage } from "../parts/machine";
import { useQuery } from "../query";
import { linkState, stateOfNode } from "../states";
import { t } from "../text";

const reasons = (all: GroupReason[]) =>
  all.map((g) => <Mention key={g.group} page="group" name={g.group} text={g.reason} />);

/** The figures of a link that does not work are from before it failed. */
function figures(l: LinkInfo): [roundTrip: string, loss: string] {
  if (l.state !== LinkState.DOWN && l.state !== LinkState.CONNECTING) {
    return [duration(l.roundTripP50), `${number(l.lossPercent)} %`];
  }
  return ["–", l.received > 0 && l.sinceHeard ? t.node.silentFor(duration(l.sinceHeard)) : t.node.neverHeard];
}

export function Node({ name }: { name: string }) {
  const { status } = useLive();
  const why = useQuery(name, (api, o) => api.explain.node({ node: name }, o));
  const shown = useQuery(name, (api, o) => api.nodes.show({ node: name }, o), 3000);
  const node = status?.nodes.find((n) => n.name === name);
  if (!node)
    return (
      <>
        <Heading kind={t.node.kind} title={name} />
        <Answer of={why}>{() => null}</Answer>
      </>
    );
  const labels = node.self ? undefined : { peer: name };
  const links = shown.data?.links ?? [];
  const linksTitle = t.node.links(status?.source?.node ?? "");
  return (
    <>
      <Heading kind={t.node.kind} title={name} tools={<Actions of={nodeActions(node)} />}>
        <Badge state={stateOfNode(node)} />
        <span class="quiet">{[node.leader && t.state.leader, node.site].filter(Boolean).join(" · ")}</span>
      </Heading>
      <Answer of={why}>
        {(m) => (
          <div class="beside">
            <Card title={t.node.why}>
              <p class="lead">{m.summary}</p>
              <Sentences of={m.reasons} />
              <Holds of={m.holds} />
              <Sentences title={t.node.runs} of={reasons(m.runs)} />
              <Sentences title={t.node.couldTake} of={reasons(m.couldTake)} />
              <Sentences title={t.node.couldNot} of={reasons(m.couldNotTake)} />
            </Card>
            <div class="stack">
              {members().includes(name) && <NodeUsage node={name} />}
              {m.whatIf.length > 0 && (
                <Card title={t.node.whatIf}>
                  <Sentences of={m.whatIf} />
                </Card>
              )}
              {m.load.length > 0 && (
                <Card title={t.node.load}>
                  {m.load.map((l) => (
                    <Gauge key={l.dimension} label={l.dimension} value={l.used} of={l.capacity}>
                      {t.node.of(String(l.used), String(l.capacity))}
                    </Gauge>
                  ))}
                </Card>
              )}
              {m.events.length > 0 && (
                <Card title={t.overview.recent}>
                  <EventList of={m.events.slice(0, 5)} />
                </Card>
              )}
            </div>
          </div>
        )}
      </Answer>
      {links.length > 0 && (
        <Card title={linksTitle}>
          <Table
            label={linksTitle}
            head={[t.column.node, t.column.link, t.column.state, t.node.address, t.node.roundTrip, t.node.loss]}
            rows={links.map((l) => [
              l.node,
              l.link,
              <Badge key="" state={linkState(l.state)} />,
              l.peerAddress,
              ...figures(l),
            ])}
          />
        </Card>
      )}
      {may(Role.ADMINISTRATOR) && (
        <Log title={t.log.daemons} node={name} ask={(api, o) => api.machine.daemonLog({}, o)} />
      )}
      <History
        of={[
          { title: t.node.roundTrips, name: "link_round_trip_seconds", labels, unit: seconds },
          { title: t.node.lostBeats, name: "link_lost_heartbeats_total", labels },
        ]}
      />
    </>
  );
}
