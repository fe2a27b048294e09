// Volumes and replicas that are not well. The cluster's verdict knows only those that a resource watches.
import type { CallOptions } from "@connectrpc/connect";
import type { Api } from "../api";
import { VolumeState } from "../gen/volumes_pb";
import { askAll, useQuery } from "../query";
import { type State, volumeState, worded } from "../states";

export interface Trouble {
  state: State;
  /** What the page of its disk group is called. */
  group: string;
  text: string;
}

const everyMs = 10_000;

async function troubleOn(api: Api, node: string, o: CallOptions): Promise<Trouble[]> {
  const { groups } = await api.diskGroups.list({ imported: true }, o);
  if (groups.length === 0) return [];
  const [{ volumes }, { replicas }] = await Promise.all([
    api.volumes.list({}, o),
    api.replicas.list({ imported: true }, o),
  ]);
  return groups.flatMap(({ name, shared }) => {
    const group = shared ? name : `${name}@${node}`;
    const ill = volumes.filter((v) => v.group === name && [VolumeState.DEGRADED, VolumeState.FAILED].includes(v.state));
    const lagging = replicas.filter((r) => r.group === name && ["degraded", "failed"].includes(r.state));
    return [
      ...ill.map((v) => ({ state: volumeState(v.state), group, text: `${v.name}: ${v.conditions[0] ?? ""}` })),
      ...lagging.map((r) => ({ state: worded(r.state), group, text: `${r.name}: ${r.summary}` })),
    ];
  });
}

export function useStorageTrouble(): Trouble[] {
  const found = useQuery("", (api, o) => askAll(o, (there, node) => troubleOn(api, node, there)), everyMs);
  return found.data?.answers.flatMap(({ answer }) => answer) ?? [];
}
