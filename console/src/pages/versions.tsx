// The last hundred revisions of the configuration: who has changed what, and the way back.
import { type Action, ended } from "../actions/action";
import { administer } from "../actions/storage";
import { time } from "../format";
import { type Change, ChangeKind, type ConfigVersion, type StatusResponse } from "../gen/services_pb";
import { Answer, Card, Facts, Gaps, Heading, href, Notice, Quiet, Table } from "../parts/basics";
import { Actions } from "../parts/buttons";
import { Diff } from "../parts/reports";
import { useQuery } from "../query";
import { t } from "../text";

const h = t.versions;

/** A line of the list names so many changes. */
const namedChanges = 2;

/** The consent is the revision that the preview has seen. So a later change is not undone unseen. */
const goBack = (revision: bigint): Action => ({
  words: h.goBack,
  name: String(revision),
  note: h.note,
  async preview(api, _, o) {
    const trial = await api.config.rollback({ revision, dryRun: true }, o);
    if (trial.changes.length === 0) return { view: <Notice tone="idle">{t.config.unchanged}</Notice>, refused: true };
    const removed = trial.changes.filter((c) => c.kind === ChangeKind.REMOVED);
    const questions = removed.length > 0 ? [h.removes(removed.length)] : [];
    return { view: <Diff of={trial} />, questions, consent: String(trial.configRevision) };
  },
  command: () => ["config", "rollback", String(revision)],
  async run(api, _v, o, _agreed, consent = "0") {
    const baseRevision = BigInt(consent);
    await api.config.rollback({ revision, baseRevision }, o);
    return { ...ended(), undo: () => goBack(baseRevision) };
  },
});

const Summary = ({ of }: { of: Change[] }) => (
  <>
    {of.slice(0, namedChanges).map((c) => (
      <p key={c.path}>
        {t.config.kinds[c.kind]} {c.path}
      </p>
    ))}
    {of.length > namedChanges && <Quiet>{t.overview.more(of.length - namedChanges)}</Quiet>}
  </>
);

const whoOf = (v: ConfigVersion) => (v.who ? [v.who, v.from && h.from(v.from)].filter(Boolean).join(" ") : h.cluster);

function List({ present }: { present: bigint }) {
  const all = useQuery(String(present), (api, o) => api.config.history({}, o), 600_000);
  const wayBack = (revision: bigint) =>
    revision === present ? <Quiet>{h.present}</Quiet> : <Actions small of={administer(goBack(revision))} />;
  const row = (v: ConfigVersion) => [
    <a key="" href={href("history", v.revision)}>
      {t.config.revision(v.revision)}
    </a>,
    time(v.timeMs),
    whoOf(v),
    <Summary key="" of={v.changes} />,
    wayBack(v.revision),
  ];
  return (
    <Answer of={all}>
      {({ versions, oldestRevision: oldest, note }) => (
        <>
          <Gaps of={[note]} />
          <Table
            label={h.title}
            head={[h.revision, h.time, h.who, t.config.changes, t.action.actions]}
            rows={[...versions.toReversed().map(row), [t.config.revision(oldest), "", "", h.oldest, wayBack(oldest)]]}
          />
        </>
      )}
    </Answer>
  );
}

function One({ revision }: { revision: bigint }) {
  const one = useQuery(String(revision), (api, o) => api.config.history({ revision }, o), 600_000);
  return (
    <Answer of={one}>
      {({ versions: [v] }) =>
        v && (
          <>
            <Facts
              of={[
                [h.time, time(v.timeMs)],
                [h.who, whoOf(v)],
              ]}
            />
            <Diff of={{ changes: v.changes, notes: [] }} />
          </>
        )
      }
    </Answer>
  );
}

/** With a name, it shows that revision alone. */
export function Versions({ name, status }: { name: string; status: StatusResponse }) {
  const revision = /^\d{1,18}$/.test(name) ? BigInt(name) : 0n;
  const back = (
    <a class="button" href={revision ? "#/history" : "#/config"}>
      {revision ? h.all : t.config.object}
    </a>
  );
  return (
    <>
      <Heading title={h.heading} tools={back} />
      <Card title={revision ? t.config.revision(revision) : h.all}>
        {revision ? <One revision={revision} /> : <List present={status.configRevision} />}
      </Card>
    </>
  );
}
