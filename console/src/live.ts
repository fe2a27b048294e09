// The cluster's status as it changes, from whichever node answers.
import { Code, ConnectError } from "@connectrpc/connect";
import { useEffect, useReducer } from "preact/hooks";
import { type Api, connect } from "./api";
import type { WatchStatusResponse } from "./gen/console_pb";
import { Role } from "./gen/objects_pb";
import { type GroupInfo, NodePhase, type StatusResponse, type WhoamiResponse } from "./gen/services_pb";
import { forget, token } from "./session";

/** A node sends every two seconds. The first message of a large cluster takes longer. */
const silenceMs = 5000;
const firstMessageMs = 20_000;
const answerMs = 3000;
const retryMs = 500;
/** So many other nodes are asked at once. */
const candidates = 6;

export const live = {
  api: connect(location.origin),
  /** Ends when the connection is lost, and the calls to its node with it. */
  line: new AbortController(),
  status: undefined as StatusResponse | undefined,
  groups: new Map<string, GroupInfo>(),
  me: undefined as WhoamiResponse | undefined,
  requireReason: false,
  /** The loss of one node can stop groups. */
  atRisk: false,
  connected: false,
  heardAt: 0,
  /** The node that has served the page first. */
  firstNode: "",
  /** Grows with each change of the status. */
  version: 0,
};

const listeners = new Set<() => void>();
const changed = () => listeners.forEach((listener) => listener());

/** Renders the component again after each change. */
export function useLive() {
  const [, update] = useReducer<number, void>((n) => n + 1, 0);
  useEffect(() => {
    listeners.add(update);
    update();
    return () => void listeners.delete(update);
  }, [update]);
  return live;
}

/** Whether a button is worth showing. The API decides. */
export function may(role: Role, group = ""): boolean {
  if (!live.me) return false;
  const user = live.me.user;
  return !user || Math.max(user.role, user.groups[group] ?? Role.UNSPECIFIED) >= role;
}

/** Without a quorum, the status is what the answering node last knew. */
export const hasQuorum = () => live.status?.source?.quorum ?? false;

/** The nodes that can be asked, the answering one first. */
export const members = () =>
  (live.status?.nodes ?? [])
    .filter((node) => node.self || (hasQuorum() && node.phase === NodePhase.RUNNING))
    .toSorted((a, b) => Number(b.self) - Number(a.self))
    .map((node) => node.name);

/** Puts n2 before n10. */
const byNumbers = new Intl.Collator("en", { numeric: true });

function take(message: WatchStatusResponse, first: boolean) {
  live.heardAt = Date.now();
  const status = message.status;
  if (!status) return;
  const groups = new Map(first ? [] : live.groups);
  for (const name of message.removedGroups) groups.delete(name);
  for (const group of status.groups) groups.set(group.name, group);
  status.groups = [...groups.values()];
  status.nodes.sort((a, b) => byNumbers.compare(a.name, b.name));
  live.firstNode ||= status.source?.node ?? "";
  const { requireReason, atRisk } = message;
  Object.assign(live, { status, groups, requireReason, atRisk, connected: true });
  live.version++;
  changed();
}

const isLoopback = (host: string) => /^(localhost|127\.|\[::1\])/.test(host);

/** Some addresses of other members. Through a tunnel there are none: they would mean other machines here. */
function otherNodes(): string[] {
  return (live.status?.nodes ?? [])
    .filter((node) => node.phase === NodePhase.RUNNING)
    .flatMap((node) => node.links.map((link) => link.address))
    .filter((address) => /^[\d.]+(:\d+)?$/.test(address) && isLoopback(address) === isLoopback(location.host))
    .map((address) => ({ url: `https://${address.includes(":") ? address : `${address}:7946`}`, by: Math.random() }))
    .toSorted((a, b) => a.by - b.by)
    .slice(0, candidates)
    .map(({ url }) => url);
}

/** Finds a node that answers, with a quorum if there is one. */
async function search(): Promise<{ api: Api; me: WhoamiResponse } | undefined> {
  const answers = [...new Set([location.origin, live.api.baseUrl, ...otherNodes()])].map(async (url) => {
    const api = connect(url);
    return { api, me: await api.users.whoami({}, { timeoutMs: answerMs }) };
  });
  try {
    return await Promise.any(
      answers.map((a) => a.then((found) => (found.me.source?.quorum ? found : Promise.reject()))),
    );
  } catch {
    return Promise.any(answers).catch((all: AggregateError) => {
      if (all.errors.some((e) => ConnectError.from(e).code === Code.Unauthenticated)) forget("ended");
      return undefined;
    });
  }
}

/** Follows one node until it fails, falls silent, or has lost a quorum that another node has. */
async function follow(api: Api) {
  const line = new AbortController();
  Object.assign(live, { api, line });
  let limit = setTimeout(() => line.abort(), firstMessageMs);
  const better = setInterval(async () => {
    if (live.status?.source?.quorum !== false) return;
    const found = await search();
    if (found?.me.source?.quorum && found.me.source.node !== live.status?.source?.node) line.abort();
  }, answerMs);
  try {
    let first = true;
    for await (const message of api.status.watch({}, { signal: line.signal })) {
      if (!token()) break;
      take(message, first);
      first = false;
      clearTimeout(limit);
      limit = setTimeout(() => line.abort(), silenceMs);
    }
  } catch {
    // The search that follows finds out what is wrong.
  }
  clearTimeout(limit);
  clearInterval(better);
  line.abort();
  live.connected = false;
  changed();
}

/** Runs for as long as there is a session. */
export async function run() {
  while (token()) {
    const found = await search();
    if (found) {
      live.me = found.me;
      await follow(found.api);
    }
    await new Promise((resolve) => setTimeout(resolve, retryMs * (0.5 + Math.random())));
  }
}
