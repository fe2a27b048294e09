// Replicas and their sites: who is Primary, who is behind, and how full the log is.
import { timestampMs } from "@bufbuild/protobuf/wkt";
import { Code } from "@connectrpc/connect";
import { bytes, duration, time } from "../format";
import type { ReplicaInfo, ReplicaVerification } from "../gen/replicas_pb";
import { Answer, Badge, Card, Gauge, Heading, Notice, Quiet, Table } from "../parts/basics";
import { History } from "../parts/history";
import { useQuery } from "../query";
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

const Replica = ({ of: r }: { of: ReplicaInfo }) => (
  <Card title={`${r.group}/${r.name}`} tools={<Badge state={worded(r.state)} />}>
    <p class="lead">{r.summary}</p>
    {[r.throttle, ...r.conditions].filter(Boolean).map((text) => (
      <Notice key={text} tone="warn">
        {text}
      </Notice>
    ))}
    <Gauge label={t.replicas.log} value={r.logUsed} of={r.logSize}>
      {t.node.of(bytes(r.logUsed), bytes(r.logSize))} {r.logFullIn && `· ${t.replicas.fullIn(duration(r.logFullIn))}`}
    </Gauge>
    <Table
      label={r.name}
      head={[t.column.site, t.replicas.role, t.column.state, t.replicas.lag, t.replicas.verified]}
      rows={[
        [`${r.site} (${t.replicas.thisSite})`, r.role, <Badge key="" state={worded(r.state)} />, "", ""],
        ...r.members.map((m) => [
          m.site,
          m.synchronous ? `${m.role}, ${t.replicas.synchronous}` : m.role,
          <>
            <Badge state={worded(m.state)} />
            {m.reason && <Quiet>{m.reason}</Quiet>}
            {m.next && <code>{m.next}</code>}
          </>,
          m.behind ? `${bytes(m.behindBytes)} · ${duration(m.behind)}` : bytes(m.behindBytes),
          <Verified key="" of={m.verification} />,
        ]),
      ]}
    />
    {r.members
      .filter((m) => m.resyncDone < m.resyncBytes)
      .map((m) => (
        <Gauge key={m.site} label={`${t.replicas.resync}: ${m.site}`} value={m.resyncDone} of={m.resyncBytes}>
          {t.node.of(bytes(m.resyncDone), bytes(m.resyncBytes))}
        </Gauge>
      ))}
  </Card>
);

export function Replicas() {
  const all = useQuery("", (api, o) => Promise.all([api.replicas.list({}, o), api.sites.list({}, o)]), volumesEveryMs);
  const empty = (
    <div class="card">
      <Quiet>{t.replicas.empty}</Quiet>
    </div>
  );
  return (
    <>
      <Heading title={t.replicas.title} />
      {all.problem?.code === Code.NotFound ? (
        empty
      ) : (
        <Answer of={all}>
          {([{ replicas }, { sites }]) => (
            <>
              {replicas.length === 0 && empty}
              {replicas.map((r) => (
                <Replica key={`${r.group}/${r.name}`} of={r} />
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
      )}
    </>
  );
}
