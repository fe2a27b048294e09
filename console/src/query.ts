// Answers of the API that stay current, or say that they are not.
import { type CallOptions, Code } from "@connectrpc/connect";
import { useEffect, useRef, useState } from "preact/hooks";
import { type Api, onNode, type Problem, problemOf } from "./api";
import { live, members, useLive } from "./live";
import { t } from "./text";

export interface Query<T> {
  data?: T;
  problem?: Problem;
  /** The data are of this time, since later questions have got no answer. */
  staleSince?: number;
}

type Ask<T> = (api: Api, o: CallOptions) => Promise<T>;

/** A question rests for so long after its answer, or for as long as that took. */
const restMs = 200;
/** An answer that is so much older than its next question is stale. */
const patienceMs = 8000;

/** Questions that wait for their next turn. */
const resting = new Set<() => void>();

/** Ends their rest, since an action may have changed their answers. */
export const askAgain = () => resting.forEach((wake) => wake());

export const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Ends after ms unless that is 0, with the news, or after an action. */
function rest(ms: number, news?: Promise<void>) {
  return new Promise<void>((resolve) => {
    const timer = ms > 0 ? setTimeout(wake, ms) : undefined;
    resting.add(wake);
    void news?.then(wake);
    function wake() {
      clearTimeout(timer);
      resting.delete(wake);
      resolve();
    }
  });
}

/**
 * Asks whenever key changes, and again after each change of the cluster. With everyMs it asks at that interval
 * instead, for what changes without the cluster's log. The last answer stays while the next one is on its way.
 */
export const useQuery = <T>(key: string, ask: Ask<T>, everyMs = 0) => useAnswers(key, ask, everyMs, everyMs === 0);

/** Asks at an interval, and while follows is set also after each change of the cluster. */
export const useFollowing = <T>(key: string, ask: Ask<T>, everyMs: number, follows = true) =>
  useAnswers(key, ask, everyMs, follows);

/** Asks until it has an answer, and never again. */
export function useOnce<T>(key: string, ask: Ask<T>): Query<T> {
  const answerRef = useRef<{ key: string; data: T }>(undefined);
  const remembering: Ask<T> = async (api, o) => {
    if (answerRef.current?.key !== key) answerRef.current = { key, data: await ask(api, o) };
    return answerRef.current.data;
  };
  return useAnswers(key, remembering, 0, false);
}

function useAnswers<T>(key: string, ask: Ask<T>, everyMs: number, follows: boolean): Query<T> {
  const { version, line, connected } = useLive();
  const [result, setResult] = useState<Query<T> & { key: string; at?: number }>({ key });
  const latestRef = useRef(ask);
  const wakeRef = useRef(() => {});
  useEffect(() => {
    latestRef.current = ask;
  });
  useEffect(() => {
    if (!connected) return undefined;
    const over = new AbortController();
    const signal = AbortSignal.any([over.signal, line.signal]);
    // What was known is better than nothing, as long as it has its date.
    const unanswered = (problem?: Problem) =>
      signal.aborted ||
      setResult((old) => (old.key === key && old.at ? { ...old, staleSince: old.at } : { key, problem }));
    void (async () => {
      while (!signal.aborted) {
        const began = performance.now();
        const stale = new Promise<void>((resolve) => (wakeRef.current = resolve));
        const slow = setTimeout(unanswered, patienceMs);
        let again = false;
        try {
          const data = await latestRef.current(live.api, { signal });
          if (!signal.aborted) setResult({ key, data, at: Date.now() });
        } catch (error) {
          const problem = problemOf(error);
          again = problem.unanswered;
          if (again) unanswered(problem);
          else if (!signal.aborted) setResult({ key, problem });
          // Each refusal is an event, and that would wake the next question.
          if (problem.code === Code.PermissionDenied) over.abort();
        }
        clearTimeout(slow);
        await pause(Math.max(restMs, performance.now() - began));
        await (again ? pause(1000) : rest(everyMs, follows ? stale : undefined));
        while (document.hidden && !signal.aborted) await pause(500);
      }
    })();
    return () => {
      over.abort();
      wakeRef.current();
    };
  }, [key, everyMs, follows, line, connected]);
  useEffect(() => wakeRef.current(), [version]);
  return result.key === key ? result : {};
}

/** One node must not keep a page from showing the others. */
const nodePatienceMs = 4000;

/** Asks the volume manager of each member. Gaps name the nodes that have one, or may have, and did not answer. */
export async function askAll<T>(o: CallOptions, ask: (o: CallOptions, node: string) => Promise<T>) {
  const answers: { node: string; answer: T }[] = [];
  const away = (live.status?.nodes ?? []).map((node) => node.name).filter((node) => !members().includes(node));
  const gaps = away.length > 0 ? [t.connection.notAsked(away)] : [];
  const all = members().map((node) => ({ node, asked: ask(onNode(node, { ...o, timeoutMs: nodePatienceMs }), node) }));
  await Promise.allSettled(all.map(({ asked }) => asked));
  for (const { node, asked } of all) {
    try {
      answers.push({ node, answer: await asked });
    } catch (error) {
      if (problemOf(error).code !== Code.NotFound) gaps.push(`${node}: ${problemOf(error).message}`);
    }
  }
  return { answers, gaps };
}
