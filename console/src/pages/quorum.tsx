// Who votes, how many votes decide, and which failures the cluster survives.
import { duration } from "../format";
import { LinkState, type PointInfo, type ShowQuorumResponse, type StatusResponse } from "../gen/services_pb";
import { Answer, Badge, Card, Heading, Icon, Notice, Quiet, Sentences, Table } from "../parts/basics";
import { History } from "../parts/history";
import { useQuery } from "../query";
import { linkState, nodeState, severity, type State } from "../states";
import { t } from "../text";

const usable = (p: PointInfo) => p.reachable && !p.abstains;
const reach = (up: boolean): State => (up ? ["good", t.state.up] : ["bad", t.state.down]);

const Seat = ({ name, state }: { name: string; state: State }) => (
  <li class={`seat ${state[0]}`}>
    <Icon tone={state[0]} />
    <b>{name}</b>
    <span>{state[1]}</span>
  </li>
);

/** Voters fill the seats of the majority first. Those beyond the line may be lost. */
function Seats({ quorum, status }: { quorum: ShowQuorumResponse; status: StatusResponse }) {
  const points = {
    name: t.quorum.points,
    state: reach(2 * quorum.points.filter(usable).length > quorum.points.length),
  };
  const members = status.nodes.filter((n) => quorum.members.includes(n.name));
  const voters = [
    ...members.map((n) => ({ name: n.name, state: linkState(n.self ? LinkState.UP : n.linkState) })),
    ...(quorum.votes ? [points] : []),
  ].toSorted((a, b) => Number(a.state[0] === "bad") - Number(b.state[0] === "bad"));
  const others = [
    ...status.nodes.filter((n) => !members.includes(n)).map((n) => ({ name: n.name, state: nodeState(n.phase) })),
    ...(quorum.points.length > 0 && !quorum.votes ? [points] : []),
  ];
  const rows = [
    { title: t.quorum.majority(quorum.majority), seats: voters.slice(0, quorum.majority), kind: "needed" },
    { title: t.quorum.spare, seats: voters.slice(quorum.majority), kind: "" },
    { title: t.quorum.noVote, seats: others, kind: "outside" },
  ];
  return (
    <div class="seats">
      {rows
        .filter((row) => row.seats.length > 0)
        .map((row) => (
          <div key={row.title} class={row.kind}>
            <h3>{row.title}</h3>
            <ul>
              {row.seats.map((seat) => (
                <Seat key={seat.name} {...seat} />
              ))}
            </ul>
          </div>
        ))}
    </div>
  );
}

export function Quorum({ status }: { status: StatusResponse }) {
  const quorum = useQuery("", (api, o) => api.quorum.show({}, o));
  return (
    <>
      <Heading title={t.quorum.title} />
      <Answer of={quorum}>
        {(q) => (
          <>
            {q.conditions.map((c) => (
              <Notice key={c.message} tone={severity(c.severity)[0]}>
                {c.message}
              </Notice>
            ))}
            <Card title={t.quorum.votes}>
              <p class="lead">
                {t.quorum.has(q.voters, q.majority)} {!q.source?.quorum && t.quorum.lacks}
              </p>
              <Seats quorum={q} status={status} />
            </Card>
            <div class="beside">
              <Card title={t.quorum.survives}>
                <Sentences of={[...q.survives, ...q.jeopardy]} />
                <Sentences title={t.quorum.split} of={[q.preferredFencingMeans].filter(Boolean)} />
              </Card>
              <Card title={t.quorum.points}>
                {q.points.length === 0 ? (
                  <Quiet>{t.quorum.noPoints}</Quiet>
                ) : (
                  <Table
                    label={t.quorum.points}
                    head={[t.column.name, t.column.state, t.quorum.where, t.node.roundTrip]}
                    rows={q.points.map((p) => [
                      p.point?.name,
                      <>
                        <Badge state={reach(usable(p))} />
                        {p.error && <Quiet>{p.error}</Quiet>}
                      </>,
                      p.where,
                      duration(p.reachable ? p.roundTrip : undefined),
                    ])}
                  />
                )}
              </Card>
            </div>
          </>
        )}
      </Answer>
      <History
        of={[
          { title: t.quorum.members, name: "cluster_members" },
          { title: t.quorum.tolerated, name: "cluster_tolerated_failures" },
        ]}
      />
    </>
  );
}
