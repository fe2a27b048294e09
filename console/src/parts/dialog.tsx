// The way of every action: fields, preview, command, reason, confirmation, progress, undo.
import type { CallOptions } from "@connectrpc/connect";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { type Action, commandLine, type Field, type Progress, type Run, type Values } from "../actions/action";
import { type Problem, problemOf, withReason } from "../api";
import { hasQuorum, live, useLive } from "../live";
import { askAgain, pause, useQuery } from "../query";
import { t } from "../text";
import { Answer, Notice, Quiet, Refusal } from "./basics";
import { Begin } from "./buttons";
import { Input } from "./input";

/** A preview waits so long for the next key. */
const typingMs = 300;
const followEveryMs = 200;

/** The fields of an action, and their values: what was entered, or else what they begin with. */
function fill(action: Action, entered: Map<string, string>): [Field[], Map<string, string>] {
  const valueOf = (field: Field) => {
    const value = entered.get(field.key) ?? field.initial;
    if (!field.options) return value ?? "";
    return (field.options.find(([option]) => option === value) ?? field.options[0])?.[0] ?? "";
  };
  const cleaned = (field: Field) => (field.secret ? valueOf(field) : valueOf(field).trim());
  const valuesOf = (fields: Field[]) => new Map(fields.map((field) => [field.key, cleaned(field)]));
  const first = valuesOf(action.fields?.((key) => entered.get(key) ?? "") ?? []);
  const fields = action.fields?.((key) => first.get(key) ?? "") ?? [];
  return [fields, valuesOf(fields)];
}

function Following({ run, options }: { run: Run; options: () => CallOptions }) {
  const begin = useContext(Begin);
  const endRef = useRef<Progress | undefined>(undefined);
  const [cancelled, setCancelled] = useState(false);
  const [problem, setProblem] = useState<Problem>();
  const progress = useQuery(
    "",
    async (api, o) => {
      const now = endRef.current ?? (await run.follow(api, o));
      if (now.state !== "running" && !endRef.current) {
        endRef.current = now;
        askAgain();
      }
      return now;
    },
    followEveryMs,
  );
  const attempt = (work: () => Promise<unknown>) => {
    setProblem(undefined);
    work().catch((error) => {
      setProblem(problemOf(error));
      setCancelled(false);
    });
  };
  const cancel = (now: Progress) => {
    setCancelled(true);
    attempt(async () => now.cancel?.(live.api, options()));
  };
  return (
    <>
      <Answer of={progress}>
        {(now) => (
          <>
            {now.state === "running" && (
              <>
                <Notice tone="busy">{now.text || t.action.working}</Notice>
                <progress key={now.part === undefined} aria-label={t.action.working} value={now.part} />
              </>
            )}
            {now.state === "failed" && <Notice tone="bad">{now.text}</Notice>}
            {now.state === "done" && (
              <Notice tone="good">
                <b>{t.action.done}</b> {now.text}
              </Notice>
            )}
            {now.state === "cancelled" && (
              <Notice tone="warn">
                <b>{t.action.cancelled}</b> {now.text}
              </Notice>
            )}
            {now.view}
            {now.cancel && now.cancelNote && <Quiet>{now.cancelNote}</Quiet>}
            {now.cancel && (
              <button type="button" class="danger" disabled={cancelled} onClick={() => cancel(now)}>
                {t.action.interrupt}
              </button>
            )}
            {now.state === "done" && run.undo && (
              <button type="button" onClick={() => attempt(async () => begin(await run.undo?.()))}>
                {t.action.undo}
              </button>
            )}
          </>
        )}
      </Answer>
      {problem && <Refusal problem={problem} />}
    </>
  );
}

export function Dialog({ action }: { action: Action }) {
  const { requireReason, connected } = useLive();
  const begin = useContext(Begin);
  const dialog = useRef<HTMLDialogElement>(null);
  const [entered, setEntered] = useState(new Map<string, string>());
  const [reason, setReason] = useState("");
  const [typed, setTyped] = useState("");
  const [sent, setSent] = useState(false);
  const [run, setRun] = useState<Run>();
  const [problem, setProblem] = useState<Problem>();
  useEffect(() => {
    dialog.current?.showModal();
    // Reading begins at the top, not at the first field below a long preview.
    dialog.current?.querySelector("h2")?.focus();
  }, []);

  const [fields, values] = fill(action, entered);
  const v: Values = (key) => (key === "reason" ? reason.trim() : (values.get(key) ?? ""));
  const complete = fields.every((field) => field.optional || field.tick || v(field.key) !== "");

  // The preview follows the cluster: it shows what somebody else does meanwhile. It belongs to the present values.
  const preview = useQuery(
    // A refusal may come from a change that the preview has not shown yet.
    JSON.stringify([...values, problem?.message]),
    async (api, o) => {
      if (!action.preview || !complete || sent) return null;
      if (entered.size > 0) await pause(typingMs);
      return action.preview(api, v, o);
    },
    action.previewEveryMs,
  );
  const questions = preview.data?.questions ?? [];
  const dangerous = action.dangerous || questions.length > 0;
  const name = action.name || v("name") || (live.status?.cluster ?? "");
  const words = action.command?.(v);
  const command = preview.data?.command ?? (words && commandLine(words, action.node?.(v)));
  const foreseen = preview.problem ? action.urgent : preview.data !== undefined && !preview.data?.refused;
  const ready =
    connected &&
    (action.local || hasQuorum()) &&
    !sent &&
    complete &&
    foreseen &&
    (!requireReason || v("reason") !== "") &&
    (!dangerous || typed.trim() === name);
  const options = () => withReason(v("reason"), { signal: live.line.signal });

  const inputs = (some: Field[]) =>
    some.length > 0 && (
      <div class="fields">
        {some.map((field) => (
          <Input
            key={field.key}
            of={field}
            value={field.options ? v(field.key) : (entered.get(field.key) ?? v(field.key))}
            set={(value) => setEntered(new Map(entered).set(field.key, value))}
          />
        ))}
      </div>
    );

  async function submit(e: Event) {
    e.preventDefault();
    if (!ready) return;
    setSent(true);
    setProblem(undefined);
    try {
      setRun(await action.run(live.api, v, options(), questions, preview.data?.consent));
    } catch (error) {
      const found = problemOf(error);
      setProblem(found.unanswered ? { ...found, message: t.connection.uncertain } : found);
      setSent(false);
      setTyped("");
    }
  }

  return (
    <dialog ref={dialog} aria-labelledby="action" onClose={() => begin()}>
      <form onSubmit={submit}>
        <h2 id="action" tabIndex={-1}>
          {action.words[1](action.name)}
        </h2>
        <div class="body" role="group" aria-labelledby="action" tabIndex={0}>
          {!run && inputs(fields.filter((field) => !field.rare))}
          {!run && fields.some((field) => field.rare) && (
            <details>
              <summary>{t.action.more}</summary>
              {inputs(fields.filter((field) => field.rare))}
            </details>
          )}
          {!run && (
            <div class="preview" aria-live="polite">
              <h3>{t.action.preview}</h3>
              {action.note && (dangerous ? <Notice tone="warn">{action.note}</Notice> : <Quiet>{action.note}</Quiet>)}
              {complete ? <Answer of={preview}>{(data) => data?.view}</Answer> : <Quiet>{t.action.fill}</Quiet>}
            </div>
          )}
          <div class="outcome" role="status">
            {run && <Following run={run} options={options} />}
          </div>
        </div>
        {complete && command && (
          <code class="command" aria-label={t.action.command} role="note" tabIndex={0}>
            {command}
          </code>
        )}
        {problem && <Refusal problem={problem} />}
        {!run && questions.length > 0 && (
          <div class="questions" role="group" aria-label={t.action.questions} tabIndex={0}>
            <Notice tone="warn">
              {questions.map((question) => (
                <p key={question}>{question}</p>
              ))}
            </Notice>
          </div>
        )}
        {!run && (
          <div class="fields">
            <Input
              of={{ key: "reason", label: t.action.reason, optional: !requireReason }}
              value={reason}
              set={setReason}
            />
            {dangerous && <Input of={{ key: "name", label: t.action.confirm(name) }} value={typed} set={setTyped} />}
          </div>
        )}
        <div class="row end">
          <button
            ref={(b) => void (run && document.activeElement === document.body && b?.focus())}
            type="button"
            onClick={() => dialog.current?.close()}
          >
            {sent ? t.action.close : t.action.cancel}
          </button>
          {!run && (
            <button class={dangerous ? "primary danger" : "primary"} disabled={!ready}>
              {sent ? t.action.working : action.words[0]}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}
