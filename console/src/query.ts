// Answers of the API that stay current.
import type { CallOptions } from "@connectrpc/connect";
import { useEffect, useRef, useState } from "preact/hooks";
import { type Api, type Problem, problemOf } from "./api";
import { live, useLive } from "./live";

export interface Query<T> {
  data?: T;
  problem?: Problem;
}

/** A question rests for so long after its answer, or for as long as that took. */
const restMs = 200;

/**
 * Asks whenever key changes, and again after each change of the cluster. With everyMs it asks at that interval
 * instead, for what changes without the cluster's log. The last answer stays while the next one is on its way.
 */
export function useQuery<T>(key: string, ask: (api: Api, o: CallOptions) => Promise<T>, everyMs = 0): Query<T> {
  const { version, line, connected } = useLive();
  const [result, setResult] = useState<Query<T> & { key: string }>({ key });
  const latestRef = useRef(ask);
  const wakeRef = useRef(() => {});
  useEffect(() => {
    latestRef.current = ask;
  });
  useEffect(() => {
    if (!connected) return undefined;
    const over = new AbortController();
    const signal = AbortSignal.any([over.signal, line.signal]);
    const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
    void (async () => {
      while (!signal.aborted) {
        const began = performance.now();
        const stale = new Promise<void>((resolve) => (wakeRef.current = resolve));
        try {
          const data = await latestRef.current(live.api, { signal });
          if (!signal.aborted) setResult({ key, data });
        } catch (error) {
          const problem = problemOf(error);
          // The banner tells of a lost connection, and what was known is better than nothing.
          if (problem.unanswered) await pause(1000).then(wakeRef.current);
          else if (!signal.aborted) setResult({ key, problem });
        }
        await pause(Math.max(restMs, performance.now() - began));
        await (everyMs ? pause(everyMs) : stale);
        while (document.hidden && !signal.aborted) await pause(500);
      }
    })();
    return () => over.abort();
  }, [key, everyMs, line, connected]);
  useEffect(() => wakeRef.current(), [version]);
  return result.key === key ? result : {};
}
