// A node: what runs there and why, and what its loss would do.
import { nodeActions } from "../actions";
import { duration, number, seconds } from "../format";
import type { GroupReason } from "../gen/services_pb";
import { useLive } from "../live";
import { Answer, Badge, Card, EventList, Gauge, Heading, Holds, Mention, Sentences, Table } from "../parts/basics";
import { Actions } from "../parts/dialog";
import { History } from "../parts/history";
import { useQuery } from "../query";
import { linkState } from "../states";
import { t } from "../text";
import { stateOfNode } from "./overview";

const reasons = (all: GroupReason[]) =>
  all.map((g) => <Mention key={g.group} page="group" name={g.group} text={g.reason} />);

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
              duration(l.roundTripP50),
              `${number(l.lossPercent)} %`,
            ])}
          />
        </Card>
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
