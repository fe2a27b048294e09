// A service's backups: the schedule and its results, the work under way, and what the repository has.
import { type Timestamp, timestampMs } from "@bufbuild/protobuf/wkt";
import { backUp, cancelWork, restoreBackup, shortID, takenAt } from "../actions/backups";
import { administer } from "../actions/storage";
import { age, bytes, dated, time } from "../format";
import type { BackupInfo } from "../gen/backups_pb";
import { type Run, Run_State } from "../gen/runs_pb";
import type { ServiceBackups, ShowBackupsResponse } from "../gen/servicebackups_pb";
import type { Service } from "../gen/serviceruns_pb";
import { useFollowing, useQuery } from "../query";
import { known, type State, stepState } from "../states";
import { t } from "../text";
import { Answer, Badge, Card, Facts, Gaps, Notice, Quiet, Table } from "./basics";
import { Actions } from "./buttons";

const b = t.backups;

const resultsEveryMs = 3000;
/** A store may charge for each look. */
const repositoryEveryMs = 60_000;
const shownRuns = 2;

interface Scheduled {
  doc: Service;
  schedule: ServiceBackups;
  answer: ShowBackupsResponse;
  isStale: boolean;
}

const msOf = (when?: Timestamp) => (when ? timestampMs(when) : 0);

const ago = (when?: Timestamp) => (when ? b.ago(age(msOf(when)), dated(msOf(when))) : b.never);

const isOpen = (run: Run) => run.state === Run_State.RUNNING;

/** A verification by hand leaves the schedule's results as they are. So the repository has the last word. */
const lacksNewest = (schedule: ServiceBackups, all: BackupInfo[]) =>
  !!schedule.newest && !all.some((one) => !one.damage && msOf(one.taken) >= msOf(schedule.newest));

/** Without current, it is not known what the repository has now. */
function verdictOf(schedule: ServiceBackups, current?: BackupInfo[]): State {
  if (!schedule.proven || (current && lacksNewest(schedule, current))) return ["warn", b.unproven];
  return current ? known(["good", b.proven]) : ["unknown", b.unconfirmed];
}

const troublesOf = (s: ServiceBackups, all?: BackupInfo[]) => [
  s.served ? "" : b.notServed,
  s.old ? b.tooOld : "",
  s.failure && b.failed(s.failure),
  all && lacksNewest(s, all) ? b.gone : "",
  s.drillFailure && b.drillFailed(s.drillFailure),
  s.drillOld && !s.drillFailure ? b.drillTooOld : "",
];

function Results({ of: s, all }: { of: ServiceBackups; all?: BackupInfo[] }) {
  const newest = all && lacksNewest(s, all) ? all.findLast((one) => !one.damage)?.taken : s.newest;
  const plan = [t.service.daily(1, s.at, s.timeZone), b.keeps(s.keep), b.drills(s.drillDays)];
  return (
    <Facts
      of={[
        [b.repository, s.repository],
        [b.schedule, plan.join("; ")],
        [b.newest, ago(newest)],
        [b.drill, s.drilled ? b.passed(ago(s.drilled), s.drill) : b.nonePassed],
      ]}
    />
  );
}

/** The cluster records these runs, so they are here whoever has begun them, in whichever tab. */
function Work({ of: runs }: { of: Run[] }) {
  const shown = runs.filter((run, i) => isOpen(run) || i >= runs.length - shownRuns);
  const row = (run: Run) => [
    <>
      {run.title}
      <Quiet>{b.begun(run.user, time(run.startedMs))}</Quiet>
    </>,
    <>
      <Badge state={isOpen(run) ? known(stepState(run.state)) : stepState(run.state)} />
      {[run.progress?.text, run.message, ...run.faults, run.nextStep].filter(Boolean).map((line) => (
        <Quiet key={line}>{line}</Quiet>
      ))}
    </>,
    isOpen(run) && <Actions key="" small of={administer(cancelWork(run))} />,
  ];
  const head = [b.work, t.column.state, t.action.actions];
  return shown.length > 0 ? <Table label={b.work} head={head} rows={shown.toReversed().map(row)} /> : null;
}

function Repository({ doc, schedule, answer, all }: Scheduled & { all: BackupInfo[] }) {
  const row = (one: BackupInfo) => [
    shortID(one),
    takenAt(one),
    bytes(one.volumes.reduce((sum, v) => sum + v.size, 0n)),
    bytes(one.sent),
    <>
      <Badge state={one.damage ? ["bad", b.damaged] : ["good", b.good]} />
      {one.damage && <Quiet>{one.damage}</Quiet>}
    </>,
    !one.damage && <Actions key="" small of={administer(restoreBackup(doc, schedule, answer.node, one))} />,
  ];
  const head = [b.backup, b.taken, t.column.size, b.sent, t.column.state, t.action.actions];
  if (all.length === 0) return <Quiet>{b.noneYet}</Quiet>;
  return <Table label={b.repository} head={head} rows={all.toReversed().map(row)} />;
}

function Schedule(p: Scheduled) {
  const { doc, schedule: s, answer, isStale } = p;
  // Whatever has ended may have added a backup, or found damage.
  const lastEnd = Math.max(0, ...answer.runs.map((run) => Number(run.endedMs)));
  const news = [doc.name, answer.node, s.repository, msOf(s.newest), s.failure, s.drillFailure, lastEnd].join();
  const listed = useQuery(news, (api, o) => api.backups.list({ group: doc.name }, o), repositoryEveryMs);
  const all = listed.data?.backups;
  return (
    <>
      <p>
        <Badge state={verdictOf(s, isStale || listed.staleSince ? undefined : all)} />
      </p>
      <Gaps of={troublesOf(s, all)} />
      {s.progress && <Notice tone="busy">{b.underWay(s.progress)}</Notice>}
      {s.served && s.progress === undefined && <Notice tone="unknown">{b.progressUnknown}</Notice>}
      <Results of={s} all={all} />
      <Work of={answer.runs} />
      <Answer of={listed}>{({ backups }) => <Repository {...p} all={backups} />}</Answer>
    </>
  );
}

export function Backups({ doc }: { doc: Service }) {
  const { name } = doc;
  const shown = useFollowing(name, (api, o) => api.backups.show({ group: name }, o), resultsEveryMs, false);
  const { schedule, node = "" } = shown.data ?? {};
  const actions = administer(
    !!schedule?.served && backUp(name, node),
    !!schedule?.served && !!schedule.newest && backUp(name, node, true),
  );
  return (
    <Card title={b.title} tools={<Actions small of={actions} />}>
      <Answer of={shown}>
        {(answer) => (
          <>
            {schedule && <Schedule doc={doc} schedule={schedule} answer={answer} isStale={!!shown.staleSince} />}
            {!schedule && (
              <Quiet>
                {b.none} <code>holdfast service set {name} --backup REPOSITORY</code>
              </Quiet>
            )}
            {!schedule && <Work of={answer.runs} />}
          </>
        )}
      </Answer>
    </Card>
  );
}
