// What previews and drills have found.
import type { ComponentChildren } from "preact";
import { seconds, time } from "../format";
import { ChangeKind, type DiffResponse, type DrillGroupResponse, type SimulateResponse } from "../gen/services_pb";
import type { SiteDrill } from "../gen/sitedrills_pb";
import { drillResult, type State, worded } from "../states";
import { t } from "../text";
import { Badge, Notice, Paged, Sentences, Table } from "./basics";

export function Simulation({ of }: { of: SimulateResponse }) {
  const [step] = of.steps;
  const moves = of.groups.filter((g) => g.before !== g.after);
  return (
    <>
      {of.remarks.length > 0 && <Notice tone="warn">{of.remarks.join("; ")}</Notice>}
      {step?.note ? (
        <Notice tone="warn">{step.note}</Notice>
      ) : (
        moves.length === 0 && <p class="lead">{t.action.noMoves}</p>
      )}
      {moves.length > 0 && (
        <Table
          label={t.action.preview}
          head={[t.column.group, t.column.before, t.column.after]}
          rows={moves.map((g) => [
            g.group,
            g.before || t.nowhere,
            g.after || <Badge key="" state={["warn", t.nowhere]} />,
          ])}
        />
      )}
      <Sentences
        of={(step?.decisions ?? []).map((d) => (
          <>
            <b>{d.action}</b>: {d.reasons[0]}
          </>
        ))}
      />
    </>
  );
}

/** The steps of long work, each with how far it is. */
export const Steps = ({ of }: { of: { title: string; state: State; detail?: ComponentChildren }[] }) => (
  <ol class="steps">
    {of.map((step, i) => (
      <li key={i} class="line">
        <Badge state={step.state} terse />
        <div>
          {step.title}
          {step.detail}
        </div>
      </li>
    ))}
  </ol>
);

export const Diff = ({ of }: { of: Pick<DiffResponse, "changes" | "notes"> }) => (
  <>
    <h3>{t.config.changes}</h3>
    <Paged of={of.changes}>
      {(some) =>
        some.map((c) => (
          <div key={c.path} class="change">
            <p>
              <b>{t.config.kinds[c.kind]}</b> {c.path}
            </p>
            {c.kind !== ChangeKind.ADDED && <del>{c.old}</del>}
            {c.kind !== ChangeKind.REMOVED && <ins>{c.new}</ins>}
          </div>
        ))
      }
    </Paged>
    <Sentences of={of.notes.map((n) => `${n.path}: ${n.problem}`)} />
  </>
);

export const Drill = ({ of }: { of: DrillGroupResponse }) => (
  <Table
    label={t.action.drill[0]}
    head={[t.column.what, t.column.state, t.column.why]}
    rows={of.checks.map((c) => [`${c.resource} ${c.check}`, <Badge key="" state={drillResult(c.result)} />, c.message])}
  />
);

export const DrillReport = ({ of }: { of: SiteDrill }) => (
  <>
    <Sentences
      of={of.replicas.map((r) => t.sites.drilled(r.name, r.link, r.lastWriteMs ? time(r.lastWriteMs) : undefined))}
    />
    {of.steps.length > 0 && (
      <Table
        label={t.sites.report}
        head={[t.sites.step, t.column.state, t.sites.took, t.column.why]}
        rows={of.steps.map((s) => [
          s.name,
          <Badge key="" state={worded(s.result)} />,
          seconds(Number(s.tookMs) / 1000),
          [s.checks > 0 && t.sites.checks(s.checks), s.message].filter(Boolean).join(" · "),
        ])}
      />
    )}
  </>
);
