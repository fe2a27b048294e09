// The cluster at an earlier moment, as far as its events tell.
import type { Event } from "./gen/objects_pb";
import { type GroupInfo, GroupKind, GroupState, NodePhase, type StatusResponse } from "./gen/services_pb";

const { ONLINE, OFFLINE, PARTIAL, FAULTED, UNKNOWN } = GroupState;

/** What an event makes of a node, and what the node must have been before. */
const nodeEvents: Record<string, [after: NodePhase, before: NodePhase]> = {
  "node.evicted": [NodePhase.FAULTED, NodePhase.RUNNING],
  "node.leaving": [NodePhase.LEAVING, NodePhase.RUNNING],
  "node.left": [NodePhase.DOWN, NodePhase.LEAVING],
  "node.joining": [NodePhase.JOINING, NodePhase.DOWN],
  "node.joined": [NodePhase.RUNNING, NodePhase.JOINING],
};

/** What a group must have been on a node before its first event there. */
const before: Record<string, GroupState> = {
  "group.online": OFFLINE,
  "group.faulted": UNKNOWN,
  "group.cleared": UNKNOWN,
  "resource.offline": ONLINE,
  "resource.faulted": ONLINE,
  "node.evicted": UNKNOWN,
  "node.joining": OFFLINE,
};

/** Events are oldest first, and reach up to the present. */
export function nodeAt(events: Event[], number: bigint, name: string, now: StatusResponse): NodePhase {
  const own = events.filter((e) => e.node === name && nodeEvents[e.code]);
  const last = own.findLast((e) => e.number <= number);
  const phase = last ? nodeEvents[last.code]?.[0] : nodeEvents[own[0]?.code ?? ""]?.[1];
  return phase ?? now.nodes.find((n) => n.name === name)?.phase ?? NodePhase.UNSPECIFIED;
}

/** The state of a group on each of its nodes, just after the event with that number. */
export function groupAt(events: Event[], number: bigint, group: GroupInfo): [node: string, state: GroupState][] {
  const own = events.filter((e) => e.group === group.name || e.code.startsWith("node."));
  return group.nodes.map(({ node, state: present }) => {
    const first = own.find((e) => e.node === node && before[e.code]);
    let state = events[0]?.number === 1n ? OFFLINE : (before[first?.code ?? ""] ?? present);
    /** Resources that have gone since the group came online. */
    const gone = new Set<string>();
    for (const e of own) {
      if (e.number > number) break;
      const here = e.node === node || e.node === "";
      if (e.code === "group.online" && here) gone.clear();
      else if (e.code === "resource.online" && here) gone.delete(e.resource);
      else if (before[e.code] === ONLINE && here) gone.add(e.resource);
      state = after(e.code, here, state, group.kind);
    }
    return [node, state === ONLINE && gone.size > 0 ? PARTIAL : state];
  });
}

function after(code: string, here: boolean, state: GroupState, kind: GroupKind): GroupState {
  // A switch has no event of its own where the group leaves.
  if (!here) return code === "group.online" && kind === GroupKind.FAILOVER && state !== FAULTED ? OFFLINE : state;
  switch (code) {
    case "group.online":
      return ONLINE;
    case "group.faulted":
      return FAULTED;
    case "group.offline":
      return state === FAULTED ? FAULTED : OFFLINE;
    case "group.cleared":
      return state === FAULTED ? OFFLINE : state;
    case "node.evicted":
      return state === ONLINE ? UNKNOWN : state;
    case "node.stopped":
    case "node.left":
    case "node.joining":
      return OFFLINE;
  }
  return state;
}
