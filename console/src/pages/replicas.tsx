// Replicas and their sites: who is Primary, who is behind, and how full the log is.
import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { CallOptions } from "@connectrpc/connect";
import { replicaActions, Resync, resynchronising } from "../actions/replicas";
import type { Api } from "../api";
import { bytes, duration, time } from "../format";
import type { ReplicaInfo, ReplicaMember, ReplicaVerification } from "../gen/replicas_pb";
import { Answer, Badge, Card, Gaps, Gauge, Heading, Quiet, Table } from "../parts/basics";
import { Actions } from "../parts/buttons";
import { History } from "../parts/history";
import { askAll, useQuery } from "../query";
import { worded } from "../states";
import { t } from "../text";
import { volumesEveryMs } from "./storage";

const Verified = ({ of }: { of?: ReplicaVerification }) =>
  of?.state ? (
    <>
      <Badge state={worded(of.state)} /> {of.ended && time(timestampMs(of.ended))}
    </>
  ) : (
    <>{t.replicas.never}</>
  );

/** A Secondary that gets no writes from its Primary can't tell how far behind it is. */
function lagOf(r: ReplicaInfo, m: ReplicaMember): string {
  const blind = r.role !== "primary" && (!m.connected || (m.behindBytes === 0n && m.state !== "replicating"));
  if (blind) return t.state.unknown;
  return m.behind ? `${bytes(m.behindBytes)} · ${duration(m.behind)}` : bytes(m.behindBytes);
}

const Replica = ({ node, of: r }: { node: string; of: ReplicaInfo }) => (
  <Card title={`${r.group}/${r.name}`} tools={<Actions of={replicaActions(node, r)} />}>
    <p class="lead">
      <Badge state={worded(r.state)} /> {r.summary}
    </p>
    <Gaps of={[...new Set([r.throttle, ...r.conditions])]} />
    <Gauge label={t.replicas.log} value={r.logUsed} of={r.logSize}>
      {t.node.of(bytes(r.logUsed), bytes(r.logSize))} {r.logFullIn && `· ${t.replicas.fullIn(duration(r.logFullIn))}`}
    </Gauge>
    <Table
      label={r.name}
      head={[t.column.site, t.replicas.role, t.column.state, t.replicas.lag, t.replicas.verified]}
      rows={[
        [`${r.site} (${t.holds.on(node)})`, r.role, <Badge key="" state={worded(r.state)} />, "", ""],
        ...r.members.map((m) => [
          m.site,
          m.synchronous ? `${m.role}, ${t.replicas.synchronous} (${m.settings?.synchronous})` : m.role,
          <>
            <Badge state={worded(m.state)} />
            {m.reason && <Quiet>{m.reason}</Quiet>}
            {m.next && <code>{m.next}</code>}
          </>,
          lagOf(r, m),
          <Verified key="" of={m.verification} />,
        ]),
      ]}
    />
    {resynchronising(r).map((m) => (
      <Resync key={m.site} of={m} />
    ))}
  </Card>
);

async function survey(api: Api, o: CallOptions) {
  const { answers, gaps } = await askAll(o, (there) =>
    Promise.all([api.replicas.list({ imported: true }, there), api.sites.list({}, there)]),
  );
  const sites = answers.flatMap(({ answer: [, m] }) => m.sites);
  return {
    replicas: answers.flatMap(({ node, answer: [m] }) => m.replicas.map((info) => ({ node, info }))),
    // Each node lists the sites of a shared disk group.
    sites: [...new Map(sites.map((s) => [s.fingerprint, s])).values()],
    gaps,
  };
}

export function Replicas() {
  const all = useQuery("", survey, volumesEveryMs);
  return (
    <>
      <Heading title={t.replicas.title} />
      <Answer of={all}>
        {({ replicas, sites, gaps }) => (
          <>
            <Gaps of={gaps} />
            {replicas.length === 0 && (
              <div class="card">
                <Quiet>{gaps.length > 0 ? t.replicas.noneKnown : t.replicas.empty}</Quiet>
              </div>
            )}
            {replicas.map(({ node, info }) => (
              <Replica key={`${node} ${info.group}/${info.name}`} node={node} of={info} />
            ))}
            {sites.length > 0 && (
              <Card title={t.replicas.sites}>
                <Table
                  label={t.replicas.sites}
                  head={[t.column.site, t.storage.kind, t.replicas.addresses, t.replicas.title]}
                  rows={sites.map((s) => [
                    <>
                      {s.name} {s.fault && <Badge state={["bad", s.fault]} />}
                    </>,
                    s.local ? s.group : s.remoteGroup,
                    s.addresses.join(", "),
                    s.replicas.join(", "),
                  ])}
                />
              </Card>
            )}
            {replicas.length > 0 && (
              <History
                of={[
                  { title: t.replicas.lagCurve, name: "replica_link_behind_bytes", unit: bytes },
                  { title: t.replicas.logCurve, name: "replica_log_used_bytes", unit: bytes },
                ]}
              />
            )}
          </>
        )}
      </Answer>
    </>
  );
}
