// The way of every action: preview, reason, confirmation, progress, undo.
import { isMessage } from "@bufbuild/protobuf";
import { createContext } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import type { Action, Outcome } from "../actions";
import { type Problem, problemOf } from "../api";
import { type Operation, OperationState } from "../gen/objects_pb";
import {
  ChangeKind,
  type DiffResponse,
  type DrillGroupResponse,
  DrillGroupResponseSchema,
  type SimulateResponse,
} from "../gen/services_pb";
import { live, useLive } from "../live";
import { useQuery } from "../query";
import { drillResult } from "../states";
import { t } from "../text";
import { Answer, Badge, Choice, Notice, Paged, Quiet, Refusal, Sentences, Table } from "./basics";

/** Opens the dialog of an action. */
export const Begin = createContext<(action?: Action) => void>(() => {});

export function Actions({ of }: { of: Action[] }) {
  const begin = useContext(Begin);
  return (
    <div class="row" role="group" aria-label={t.action.actions}>
      {of.map((action) => (
        <button
          key={action.words[0]}
          class={action.dangerous ? "danger" : ""}
          disabled={!live.connected}
          onClick={() => begin(action)}
        >
          {action.words[0]}
        </button>
      ))}
    </div>
  );
}

function Simulation({ of }: { of: SimulateResponse }) {
  const [step] = of.steps;
  const moves = of.groups.filter((g) => g.before !== g.after);
  return (
    <>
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

const Diff = ({ of }: { of: DiffResponse }) => (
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

const Drill = ({ of }: { of: DrillGroupResponse }) => (
  <>
    <Notice tone={of.would ? "good" : "bad"}>{of.verdict}</Notice>
    <Table
      label={t.action.drill[0]}
      head={[t.column.what, t.column.state, t.column.why]}
      rows={of.checks.map((c) => [
        `${c.resource} ${c.check}`,
        <Badge key="" state={drillResult(c.result)} />,
        c.message,
      ])}
    />
  </>
);

/** Follows an operation by its number, so that another node can take over. */
function Progress({ of, undo }: { of?: Operation; undo?: () => void }) {
  const { data } = useQuery(String(of?.id), async (api, o) => of && api.operations.get({ id: of.id }, o));
  const operation = data?.operation ?? of;
  if (operation?.state === OperationState.RUNNING) {
    return (
      <>
        <Notice tone="busy">{data?.progress || t.action.working}</Notice>
        <progress aria-label={t.action.working} />
      </>
    );
  }
  if (operation?.state === OperationState.FAILED) return <Notice tone="bad">{operation.message}</Notice>;
  return (
    <>
      <Notice tone="good">
        <b>{t.action.done}</b> {operation?.message}
      </Notice>
      {undo && (
        <button type="button" onClick={undo}>
          {t.action.undo}
        </button>
      )}
    </>
  );
}

export function Dialog({ action }: { action: Action }) {
  const { requireReason, connected } = useLive();
  const begin = useContext(Begin);
  const dialog = useRef<HTMLDialogElement>(null);
  const [node, setNode] = useState(action.nodes?.[0] ?? "");
  const [reason, setReason] = useState("");
  const [typed, setTyped] = useState("");
  const [sent, setSent] = useState(false);
  const [outcome, setOutcome] = useState<Outcome>();
  const [problem, setProblem] = useState<Problem>();
  useEffect(() => {
    dialog.current?.showModal();
    // Reading begins at the top, not at the first field below a long preview.
    dialog.current?.querySelector("h2")?.focus();
  }, []);

  // The preview follows the cluster: it shows what somebody else does meanwhile.
  const preview = useQuery(node, async (api, o) =>
    action.step && !sent ? api.simulate.simulate({ steps: [{ step: action.step(node) }] }, o) : null,
  );
  const choices = { node, reason: reason.trim() };
  const ready =
    connected &&
    !sent &&
    (preview.data !== undefined || !!preview.problem) &&
    (!requireReason || choices.reason !== "") &&
    (!action.dangerous || typed.trim() === action.name);

  async function submit(e: Event) {
    e.preventDefault();
    if (!ready) return;
    setSent(true);
    setProblem(undefined);
    try {
      const headers = { "Holdfast-Reason": encodeURIComponent(choices.reason) };
      setOutcome(await action.run(live.api, choices, { headers, signal: live.line.signal }));
    } catch (error) {
      const found = problemOf(error);
      setProblem(found.unanswered ? { ...found, message: t.connection.uncertain } : found);
      setSent(false);
    }
  }

  async function undo() {
    try {
      if (outcome) begin(await action.undo?.(choices, outcome));
    } catch (error) {
      setProblem(problemOf(error));
    }
  }

  return (
    <dialog ref={dialog} aria-labelledby="action" onClose={() => begin()}>
      <form onSubmit={submit}>
        <h2 id="action" tabIndex={-1}>
          {action.words[1](action.name)}
        </h2>
        {!outcome && (
          <>
            {action.nodes && (
              <Choice
                label={t.action.node}
                value={node}
                set={setNode}
                options={action.nodes.map((n) => [n, n || t.action.best])}
              />
            )}
            {action.diff && <Diff of={action.diff} />}
            <div class="preview" aria-live="polite">
              <h3>{t.action.preview}</h3>
              <Answer of={preview}>{(simulated) => simulated && <Simulation of={simulated} />}</Answer>
              {action.note &&
                (action.dangerous ? <Notice tone="warn">{action.note}</Notice> : <Quiet>{action.note}</Quiet>)}
            </div>
            <label class="field tall">
              <span>{requireReason ? t.action.reason : t.action.optional}</span>
              <input
                value={reason}
                maxLength={200}
                required={requireReason}
                onInput={(e) => setReason(e.currentTarget.value)}
              />
            </label>
            {action.dangerous && (
              <label class="field tall">
                <span>{t.action.confirm(action.name)}</span>
                <input
                  value={typed}
                  autocomplete="off"
                  autocapitalize="off"
                  spellcheck={false}
                  onInput={(e) => setTyped(e.currentTarget.value)}
                />
              </label>
            )}
          </>
        )}
        <div class="outcome" role="status">
          {isMessage(outcome, DrillGroupResponseSchema) ? (
            <Drill of={outcome} />
          ) : (
            outcome && <Progress of={outcome.operation} undo={action.undo && undo} />
          )}
        </div>
        {problem && <Refusal problem={problem} />}
        <div class="row end">
          <button
            ref={(b) => void (outcome && document.activeElement === document.body && b?.focus())}
            type="button"
            onClick={() => dialog.current?.close()}
          >
            {sent ? t.action.close : t.action.cancel}
          </button>
          {!outcome && (
            <button class={action.dangerous ? "primary danger" : "primary"} disabled={!ready}>
              {sent ? t.action.working : action.words[0]}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}
