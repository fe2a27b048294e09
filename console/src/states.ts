// Each state of the API as a word and a tone. A tone has a shape as well as a colour.
import { MapPart_State } from "./gen/map_pb";
import { ResourceActivity, ResourceState, type ResourceStatus, Severity } from "./gen/objects_pb";
import { Run_State } from "./gen/runs_pb";
import {
  type Condition,
  DrillResult,
  type GroupInfo,
  GroupState,
  Health,
  LinkState,
  type NodeInfo,
  NodePhase,
} from "./gen/services_pb";
import { DiskState, VolumeState } from "./gen/volumes_pb";
import { hasQuorum, live } from "./live";
import { t } from "./text";

export type Tone = "good" | "idle" | "busy" | "warn" | "bad" | "unknown" | "held";
export type State = readonly [tone: Tone, word: string];

const s = t.state;
export const unknown: State = ["unknown", s.unknown];
const table = (states: Record<number, State>) => (value: number) => states[value] ?? unknown;

/** A state that may have changed since. */
export const lastKnown = (state: State): State => (state === unknown ? state : ["unknown", s.was(state[1])]);

/**
 * A state from the cluster's log. Without a quorum, the answering node knows only what runs on itself. That serves
 * nobody then, so it is not green.
 */
export function known(state: State, node?: string): State {
  if (hasQuorum()) return state;
  if (node === undefined || node !== live.status?.source?.node) return lastKnown(state);
  return state[0] === "good" ? ["warn", s.withoutQuorum(state[1])] : state;
}

const healthState = table({
  [Health.HEALTHY]: ["good", s.healthy],
  [Health.DEGRADED]: ["warn", s.degraded],
  [Health.FAILED]: ["bad", s.failed],
});

/** A healthy cluster that one failure would stop is not shown in green. */
export const health = (value: Health): State =>
  value === Health.HEALTHY && live.atRisk ? ["warn", s.atRisk] : healthState(value);

export const groupState = table({
  [GroupState.OFFLINE]: ["idle", s.offline],
  [GroupState.ONLINE]: ["good", s.online],
  [GroupState.PARTIAL]: ["warn", s.partial],
  [GroupState.STARTING]: ["busy", s.starting],
  [GroupState.STOPPING]: ["busy", s.stopping],
  [GroupState.FAULTED]: ["bad", s.faulted],
});

export const isTroubled = (g: GroupInfo) =>
  g.brief !== "" || ![GroupState.ONLINE, GroupState.OFFLINE].includes(g.state);

/** It only works for other groups, so people need not see it while it is well. */
export const isSupporting = (g: GroupInfo) => g.runsVolumes || (g.service !== "" && g.service !== g.name);

export const nodeState = table({
  [NodePhase.DOWN]: ["idle", s.down],
  [NodePhase.JOINING]: ["busy", s.joining],
  [NodePhase.RUNNING]: ["good", s.running],
  [NodePhase.LEAVING]: ["busy", s.leaving],
  [NodePhase.FAULTED]: ["bad", s.lost],
});

export function stateOfNode(n: NodeInfo): State {
  if (n.phase === NodePhase.RUNNING && n.suspected) return ["warn", s.silent];
  if (n.self && !hasQuorum()) return ["bad", s.noQuorum];
  return known(n.phase === NodePhase.RUNNING && n.frozen ? ["held", s.frozen] : nodeState(n.phase));
}

export const linkState = table({
  [LinkState.CONNECTING]: ["busy", s.connecting],
  [LinkState.UP]: ["good", s.up],
  [LinkState.TROUBLE]: ["warn", s.trouble],
  [LinkState.DOWN]: ["bad", s.down],
  [LinkState.JEOPARDY]: ["warn", s.jeopardy],
});

export const severity = table({
  [Severity.INFORMATION]: ["idle", s.information],
  [Severity.WARNING]: ["warn", s.warning],
  [Severity.ERROR]: ["bad", s.error],
  [Severity.CRITICAL]: ["bad", s.critical],
});

export const partState = table({
  [MapPart_State.HEALTHY]: ["good", s.healthy],
  [MapPart_State.DEGRADED]: ["warn", s.degraded],
  [MapPart_State.FAILED]: ["bad", s.failed],
  [MapPart_State.OFFLINE]: ["idle", s.offline],
});

export const volumeState = table({
  [VolumeState.HEALTHY]: ["good", s.healthy],
  [VolumeState.DEGRADED]: ["warn", s.degraded],
  [VolumeState.SYNCING]: ["busy", s.syncing],
  [VolumeState.STOPPED]: ["idle", s.stopped],
  [VolumeState.FAILED]: ["bad", s.failed],
});

export const diskState = table({
  [DiskState.ONLINE]: ["good", s.online],
  [DiskState.FOREIGN]: ["idle", s.offline],
  [DiskState.MISSING]: ["bad", s.missing],
  [DiskState.ERROR]: ["bad", s.error],
  [DiskState.CLONE]: ["warn", s.trouble],
  [DiskState.REMOVED]: ["idle", s.missing],
});

export const drillResult = table({
  [DrillResult.PASSED]: ["good", s.passed],
  [DrillResult.FAILED]: ["bad", s.failed],
  [DrillResult.NONE]: ["idle", s.unchecked],
});

const stepStates: Record<number, State> = {
  [Run_State.RUNNING]: ["busy", t.overview.running],
  [Run_State.DONE]: ["good", t.service.done],
  [Run_State.FAILED]: ["bad", s.failed],
  [Run_State.CANCELLED]: ["warn", s.stopped],
};

export const stepState = (value: Run_State): State => stepStates[value] ?? ["idle", s.waiting];

const activities: Record<number, string> = {
  [ResourceActivity.WAITING_ONLINE]: s.waiting,
  [ResourceActivity.ONLINE]: s.starting,
  [ResourceActivity.WAITING_OFFLINE]: s.waiting,
  [ResourceActivity.OFFLINE]: s.stopping,
  [ResourceActivity.CLEAN]: s.cleaning,
  [ResourceActivity.RESTARTING]: s.restarting,
  [ResourceActivity.MIGRATING]: s.migrating,
};
const resting = table({
  [ResourceState.OFFLINE]: ["idle", s.offline],
  [ResourceState.ONLINE]: ["good", s.online],
  [ResourceState.FAULTED]: ["bad", s.faulted],
});

export function resourceState(status?: ResourceStatus): State {
  if (!status) return unknown;
  if (status.unableToOffline || status.adminWait) return ["bad", s.trouble];
  const activity = activities[status.activity];
  return activity ? ["busy", activity] : resting(status.state);
}

const tones: Record<string, Tone> = {
  active: "good",
  ok: "good",
  replicating: "good",
  equal: "good",
  ready: "good",
  passed: "good",
  filling: "busy",
  restoring: "busy",
  stub: "idle",
  cancelled: "idle",
  "not set": "idle",
  "not reached": "idle",
  broken: "bad",
  resynchronising: "busy",
  returning: "busy",
  temp: "busy",
  starting: "busy",
  creating: "busy",
  running: "busy",
  idle: "idle",
  offline: "idle",
  paused: "held",
  failed: "bad",
  iofail: "bad",
  conflict: "bad",
  different: "bad",
  unknown: "unknown",
};

/** Of copies, snapshots, replicas and drills the API has words. */
export const worded = (word: string): State => [tones[word] ?? "warn", word];

/** The disk group that a condition is about, or "". */
export function diskGroupOf(c: Condition): string {
  const name = c.arguments["diskGroup"]?.value;
  return name?.case === "text" ? name.value : "";
}
