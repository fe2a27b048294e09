// The small parts of all pages.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Problem } from "../api";
import { time } from "../format";
import type { Event } from "../gen/objects_pb";
import type { Hold } from "../gen/services_pb";
import type { Query } from "../query";
import { severity, type State, type Tone } from "../states";
import { t } from "../text";

export const href = (page: string, name: string | bigint) => `#/${page}/${encodeURIComponent(String(name))}`;

const shapes: Record<Tone, string> = {
  good: "M3 8.5l3.3 3.3L13 4.5",
  idle: "M8 4.5a3.5 3.5 0 1 0 0 7a3.5 3.5 0 0 0 0-7",
  busy: "M8 3a5 5 0 1 0 5 5",
  warn: "M8 2.5l6 11H2zM8 7.5v2.5",
  bad: "M4 4l8 8M12 4l-8 8",
  unknown: "M5.3 5.5a2.7 2.7 0 114 2.4C8.5 8.4 8 8.8 8 10M8 13v.1",
  held: "M5.5 3.5v9M10.5 3.5v9",
};

export const Icon = ({ tone }: { tone: Tone }) => (
  <svg class={`icon ${tone}`} viewBox="0 0 16 16" aria-hidden="true">
    <path d={shapes[tone]} />
  </svg>
);

/** A state. A terse one shows its shape, and keeps its word for screen readers and the pointer. */
export const Badge = ({ state: [tone, word], terse }: { state: State; terse?: boolean }) => (
  <span class={`badge ${tone} ${terse ? "terse" : ""}`} title={terse ? word : undefined}>
    <Icon tone={tone} />
    <span class={terse ? "unseen" : undefined}>{word}</span>
  </span>
);

interface Titled {
  title: string;
  children?: ComponentChildren;
  tools?: ComponentChildren;
}

export const Heading = ({ kind, title, children, tools }: Titled & { kind?: string }) => (
  <header class="heading">
    <div>
      {kind && <p class="kind">{kind}</p>}
      <div class="row">
        <h1>{title}</h1>
        {children}
      </div>
    </div>
    {tools}
  </header>
);

export const Card = ({ title, children, tools }: Titled) => (
  <section class="card" role="group" aria-label={title}>
    <header>
      <h2>{title}</h2>
      {tools && <div class="row">{tools}</div>}
    </header>
    {children}
  </section>
);

export const Notice = ({ tone, children }: { tone: Tone; children: ComponentChildren }) => (
  <div class={`notice ${tone}`}>
    <Icon tone={tone} />
    <div>{children}</div>
  </div>
);

export const Quiet = ({ children }: { children: ComponentChildren }) => <p class="quiet">{children}</p>;

export const Refusal = ({ problem }: { problem: Problem }) => (
  <div role="alert">
    <Notice tone="bad">
      <p>{problem.message}</p>
      <Sentences of={problem.faults.map((f) => [`${f.path}: ${f.problem}`, f.fix].filter(Boolean).join("; "))} />
      {problem.next && <p>{problem.next}</p>}
    </Notice>
  </div>
);

/** Warnings. Empty ones are left out. */
export const Gaps = ({ of }: { of: string[] }) => (
  <>
    {of.filter(Boolean).map((text) => (
      <Notice key={text} tone="warn">
        {text}
      </Notice>
    ))}
  </>
);

/** What a command has printed. */
export const Output = ({ text, bad }: { text?: string; bad?: boolean }) =>
  text ? <pre class={bad ? "output bad" : "output"}>{text}</pre> : null;

/** Shows an answer, with its date if it is stale; or its problem; or that it is on its way. */
export function Answer<T>({ of, children }: { of: Query<T>; children: (data: T) => ComponentChildren }) {
  if (of.problem) return <Refusal problem={of.problem} />;
  return of.data === undefined ? (
    <p class="quiet" aria-busy="true">
      {t.loading}
    </p>
  ) : (
    <>
      {of.staleSince && <Notice tone="warn">{t.connection.staleSince(time(of.staleSince))}</Notice>}
      {children(of.data)}
    </>
  );
}

/** So many entries of a list are on the screen at once. */
const pageSize = 40;

/** Shows a list page by page, so that its length does not matter. */
export function Paged<T>(p: { of: readonly T[]; size?: number; children: (some: T[]) => ComponentChildren }) {
  const size = p.size ?? pageSize;
  const [wanted, turn] = useState(0);
  const last = Math.max(0, Math.ceil(p.of.length / size) - 1);
  const page = Math.min(wanted, last);
  const some = p.of.slice(page * size, (page + 1) * size);
  return (
    <>
      {p.children(some)}
      {last > 0 && (
        <div class="row pager">
          <button type="button" disabled={page === 0} onClick={() => turn(page - 1)}>
            {t.pager.previous}
          </button>
          <span aria-live="polite">{t.pager.range(page * size + 1, page * size + some.length, p.of.length)}</span>
          <button type="button" disabled={page === last} onClick={() => turn(page + 1)}>
            {t.pager.next}
          </button>
        </div>
      )}
    </>
  );
}

export const Sentences = ({ of, title }: { of: readonly ComponentChildren[]; title?: string }) =>
  of.length === 0 ? null : (
    <>
      {title && <h3>{title}</h3>}
      <Paged of={of} size={12}>
        {(some) => (
          <ul class="sentences">
            {some.map((s, i) => (
              <li key={i}>{s}</li>
            ))}
          </ul>
        )}
      </Paged>
    </>
  );

/** What is wider than the screen scrolls by itself, also by keyboard. */
export const Scroll = ({ label, children }: { label: string; children: ComponentChildren }) => (
  <div class="scroll" role="group" aria-label={label} tabIndex={0}>
    {children}
  </div>
);

/** On a phone each row becomes a block, and each cell has its label beside it. */
export const Table = ({ label, head, rows }: { label: string; head: string[]; rows: ComponentChildren[][] }) => (
  <Paged of={rows}>
    {(some) => (
      <Scroll label={label}>
        <table class="records">
          <thead>
            <tr>
              {head.map((h) => (
                <th key={h} scope="col">
                  {h}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {some.map((row, i) => (
              <tr key={i}>
                {row.map((cell, j) => (
                  <td key={j} data-label={head[j]}>
                    {(cell || cell === 0) && <div>{cell}</div>}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </Scroll>
    )}
  </Paged>
);

export const Gauge = (p: {
  label: string;
  value: number | bigint;
  of: number | bigint;
  children: ComponentChildren;
}) => (
  <div class="gauge">
    <span class="row">
      <b>{p.label}</b>
      <span class="quiet">{p.children}</span>
    </span>
    <progress value={Number(p.value)} max={Number(p.of) || 1} aria-label={p.label} />
  </div>
);

/** A gauge for a cell of a table, whose column says what it measures. */
export const Bar = (p: { label: string; value: number | bigint; of: number | bigint; tone?: Tone; text: string }) => (
  <div class={`bar ${p.tone ?? "busy"}`}>
    <span>{p.text}</span>
    <progress value={Number(p.value)} max={Number(p.of) || 1} aria-label={p.label} />
  </div>
);

/** Names and their values. Those without a value are left out. */
export const Facts = ({ of }: { of: [name: string, value: ComponentChildren][] }) => (
  <dl class="facts">
    {of
      .filter(([, value]) => value)
      .map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
  </dl>
);

export const Tick = (p: { label: string; value: boolean; set: (value: boolean) => void }) => (
  <label class="field wide">
    <input type="checkbox" checked={p.value} onChange={(e) => p.set(e.currentTarget.checked)} />
    {p.label}
  </label>
);

export const Choice = (p: {
  label: string;
  value: string;
  options: (readonly [string, string])[];
  set: (value: string) => void;
}) => (
  <label class="field">
    <span>{p.label}</span>
    <select value={p.value} onChange={(e) => p.set(e.currentTarget.value)}>
      {p.options.map(([value, text]) => (
        <option key={value} value={value}>
          {text}
        </option>
      ))}
    </select>
  </label>
);

export const Search = (p: { label: string; value: string; set: (value: string) => void }) => (
  <input
    type="search"
    aria-label={p.label}
    placeholder={p.label}
    value={p.value}
    onInput={(e) => p.set(e.currentTarget.value)}
  />
);

export const Holds = ({ of }: { of: Hold[] }) => (
  <Sentences
    title={t.holds.title}
    of={of.map((h) => (
      <>
        <b>
          {[t.hold[h.kind] ?? t.hold[0], h.resource, h.node && t.holds.on(h.node), h.by && t.holds.by(h.by)]
            .filter(Boolean)
            .join(" ")}
        </b>
        {h.reason && `: ${h.reason}`} {h.lift && <code>{h.lift}</code>}
      </>
    ))}
  />
);

export const EventList = ({ of, current }: { of: Event[]; current?: bigint }) => (
  <ol class="events">
    {of.map((e) => (
      <li key={String(e.number)}>
        <a href={href("events", e.number)} aria-current={e.number === current}>
          <time>{time(e.timeMs)}</time>
          <Badge state={severity(e.severity)} terse />
          <span>{e.message}</span>
        </a>
      </li>
    ))}
  </ol>
);

/** A sentence about an object that begins with a link to it, and names it only once. */
export function Mention({ page, name, text }: { page: string; name: string; text: string }) {
  if (!name) return <>{text}</>;
  const named = text.startsWith(`${name} `) || text.startsWith(`${name}:`);
  return (
    <>
      <a href={href(page, name)}>{name}</a>
      {named ? text.slice(name.length) : text && `: ${text}`}
    </>
  );
}
