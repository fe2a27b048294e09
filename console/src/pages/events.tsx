// What has happened: a timeline to search and to play back.
import { useEffect, useState } from "preact/hooks";
import { type Problem, problemOf } from "../api";
import { time } from "../format";
import { type Event, Severity } from "../gen/objects_pb";
import type { StatusResponse } from "../gen/services_pb";
import { live, useLive } from "../live";
import {
  Answer,
  Card,
  Choice,
  EventList,
  Heading,
  href,
  Notice,
  Paged,
  Quiet,
  Refusal,
  Search,
  Sentences,
} from "../parts/basics";
import { Matrix } from "../parts/matrix";
import { groupAt, nodeAt } from "../playback";
import { useQuery } from "../query";
import { groupState, nodeState, severity } from "../states";
import { t } from "../text";

/** So many events are fetched at a time. */
const batch = 1000;
const stepMs = 900;
const bars = 90;

/** The events that have been fetched, oldest first, and all that follow. */
function useEvents() {
  const { line, connected } = useLive();
  const [events, setEvents] = useState<Event[]>([]);
  const [gaps, setGaps] = useState(false);
  const [problem, setProblem] = useState<Problem>();
  const add = (more: Event[]) =>
    setEvents((have) =>
      [...new Map([...have, ...more].map((e) => [e.number, e])).values()].toSorted((a, b) =>
        Number(a.number - b.number),
      ),
    );
  useEffect(() => {
    if (!connected) return undefined;
    const over = new AbortController();
    const signal = AbortSignal.any([over.signal, line.signal]);
    setProblem(undefined);
    (async () => {
      for await (const m of live.api.events.follow({ filter: { limit: batch } }, { signal })) {
        add(m.events);
        if (m.gaps.length > 0) setGaps(true);
      }
    })().catch((error) => problemOf(error).unanswered || setProblem(problemOf(error)));
    return () => over.abort();
  }, [line, connected]);
  const first = events[0]?.number ?? 1n;
  const older = () =>
    live.api.events.list({ before: first, limit: batch }).then(
      (m) => (m.events.length > 0 ? add(m.events) : setGaps(true)),
      (error) => setProblem(problemOf(error)),
    );
  return { events, gaps, problem, older: first > 1n ? older : undefined };
}

/** How many events there were when, in the tone of the worst. */
function Timeline({ of, current }: { of: Event[]; current?: Event }) {
  const times = of.map((e) => Number(e.timeMs));
  const [from, to] = [times.reduce((a, b) => Math.min(a, b)), times.reduce((a, b) => Math.max(a, b))];
  const barOf = (e: Event) => Math.floor(((Number(e.timeMs) - from) / (to - from + 1)) * bars);
  const counts = Array.from({ length: bars }, () => ({ count: 0, worst: undefined as Event | undefined }));
  for (const e of of) {
    const bar = counts[barOf(e)];
    if (bar && ++bar.count && e.severity > (bar.worst?.severity ?? 0)) bar.worst = e;
  }
  const most = Math.max(...counts.map((bar) => bar.count));
  // The slider below does the same for keyboards and screen readers.
  return (
    <div aria-hidden="true">
      <div class="timeline">
        {counts.map(({ count, worst }, i) =>
          worst ? (
            <a
              key={i}
              tabIndex={-1}
              href={href("events", worst.number)}
              title={worst.message}
              class={`${severity(worst.severity)[0]} ${current && barOf(current) === i ? "current" : ""}`}
              style={{ height: `${15 + 85 * Math.sqrt(count / most)}%` }}
            >
              <span class="unseen">{worst.message}</span>
            </a>
          ) : (
            <span key={i} />
          ),
        )}
      </div>
      <div class="row spread quiet">
        <time>{time(from)}</time>
        <time>{time(to)}</time>
      </div>
    </div>
  );
}

function Then({ event, events, status }: { event: Event; events: Event[]; status: StatusResponse }) {
  const why = useQuery(String(event.number), (api, o) => api.explain.event({ number: event.number }, o), 600_000);
  return (
    <Card title={t.events.then(time(event.timeMs))}>
      <Notice tone={severity(event.severity)[0]}>{event.message}</Notice>
      <Matrix
        nodes={status.nodes.map((n) => ({
          name: n.name,
          state: nodeState(nodeAt(events, event.number, n.name, status)),
        }))}
        groups={status.groups.toSorted((a, b) => (a.name < b.name ? -1 : 1))}
        cells={(g) => new Map(groupAt(events, event.number, g).map(([node, state]) => [node, groupState(state)]))}
      />
      <Quiet>{t.events.derived}</Quiet>
      <Answer of={why}>
        {(m) => (
          <>
            <Sentences title={t.events.why} of={[m.summary, ...(m.decision?.reasons ?? [])].filter(Boolean)} />
            <Sentences title={t.events.wouldChange} of={m.wouldChange} />
          </>
        )}
      </Answer>
    </Card>
  );
}

const show = (e?: Event) => location.replace(href("events", e?.number ?? ""));

export function Events({ name, status }: { name: string; status: StatusResponse }) {
  const { events, gaps, problem, older } = useEvents();
  const [search, setSearch] = useState("");
  const [least, setLeast] = useState(String(Severity.INFORMATION));
  const [playing, setPlaying] = useState(false);
  const words = search.toLowerCase().split(/\s+/);
  const found = events.filter((e) => {
    const text = `${e.message} ${e.code} ${e.node} ${e.group} ${e.resource}`.toLowerCase();
    return e.severity >= Number(least) && words.every((word) => text.includes(word));
  });
  const current = events.find((e) => String(e.number) === name);
  const next = current ? found.find((e) => e.number > current.number) : found[0];
  const previous = found.findLast((e) => !current || e.number < current.number);
  const plays = playing && !!next;
  useEffect(() => {
    if (!playing) return undefined;
    const timer = setTimeout(() => (next ? show(next) : setPlaying(false)), current ? stepMs : 0);
    return () => clearTimeout(timer);
  }, [playing, current, next]);
  const levels = [Severity.INFORMATION, Severity.WARNING, Severity.ERROR].map(
    (s) => [String(s), severity(s)[1]] as const,
  );
  return (
    <>
      <Heading
        title={t.events.title}
        tools={
          <div class="row">
            <Search label={t.events.search} value={search} set={setSearch} />
            <Choice label={t.events.severity} value={least} options={levels} set={setLeast} />
          </div>
        }
      />
      {problem && <Refusal problem={problem} />}
      {gaps && <Notice tone="warn">{t.events.gaps}</Notice>}
      {found.length > 0 && (
        <Card
          title={t.events.timeline}
          tools={
            <>
              <button disabled={!previous} onClick={() => show(previous)}>
                {t.events.back}
              </button>
              <button class="primary" onClick={() => setPlaying(!plays)}>
                {plays ? t.events.pause : t.events.play}
              </button>
              <button disabled={!current || !next} onClick={() => show(next)}>
                {t.events.forward}
              </button>
              <button
                disabled={!current}
                onClick={() => {
                  setPlaying(false);
                  show();
                }}
              >
                {t.events.live}
              </button>
            </>
          }
        >
          <Timeline of={found} current={current} />
          <input
            type="range"
            aria-label={t.events.position}
            aria-valuetext={current?.message}
            min={0}
            max={found.length - 1}
            value={current ? found.findLastIndex((e) => e.number <= current.number) : found.length - 1}
            onInput={(e) => show(found[e.currentTarget.valueAsNumber])}
          />
        </Card>
      )}
      <div class="beside flip">
        <Card
          title={t.events.found(found.length, events.length)}
          tools={older && <button onClick={older}>{t.events.older}</button>}
        >
          <Paged of={found.toReversed()} size={15}>
            {(some) => <EventList of={some} current={current?.number} />}
          </Paged>
        </Card>
        {current ? (
          <Then event={current} events={events} status={status} />
        ) : (
          <div class="card">
            <Quiet>{t.events.select}</Quiet>
          </div>
        )}
      </div>
    </>
  );
}
