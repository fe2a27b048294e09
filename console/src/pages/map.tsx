// The services, each down to its disks, and what the loss of each part would do.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { type MapPart, MapPart_State } from "../gen/map_pb";
import { type GroupInfo, GroupState } from "../gen/services_pb";
import { useLive } from "../live";
import { Answer, Badge, Card, Heading, href, Notice, Search, Sentences } from "../parts/basics";
import { type Box, Graph, Shelves } from "../parts/graph";
import { useQuery } from "../query";
import { groupState, isSupporting, isTroubled, known, partState, type State, stateOfNode } from "../states";
import { t } from "../text";

const everyMs = 3000;
/** So many services are drawn. With more, the map of everything would cost the node too much. */
const mostServices = 200;

type Parts = Map<string, MapPart>;

/** What becomes of a part when another one fails. */
function fate(id: string, failing?: MapPart): State | undefined {
  if (id === failing?.id) return ["bad", t.map.fails];
  if (failing?.loss?.stops.includes(id)) return ["bad", t.map.stops];
  if (failing?.loss?.moves.includes(id)) return ["busy", t.map.moves];
  return failing?.loss?.degrades.includes(id) ? ["warn", t.map.weaker] : undefined;
}

const withFate = (box: Box, failing?: MapPart): Box => ({
  ...box,
  state: fate(box.id, failing) ?? box.state,
  dim: failing && !fate(box.id, failing),
});

/** The volume manager says how storage is now, also without a quorum. */
const storageKinds = ["volume", "copy", "disk", "path", "device"];
const stateOf = (part: MapPart) =>
  storageKinds.includes(part.kind) ? partState(part.state) : known(partState(part.state));

/** The ids of all that a part stands on, without the nodes that could run it. */
function below(id: string, parts: Parts, found = new Set<string>()): Set<string> {
  if (found.has(id)) return found;
  found.add(id);
  for (const need of parts.get(id)?.needs ?? []) {
    if (!need.placement) need.of.forEach((next) => below(next, parts, found));
  }
  return found;
}

function Loss({ of, close }: { of: MapPart; close: () => void }) {
  const { stops = [], moves = [], degrades = [] } = of.loss ?? {};
  const links = (ids: string[]) =>
    ids.map((id) => (
      <a key={id} href={href("map", id)}>
        {id.replace(":", " ")}
      </a>
    ));
  return (
    <Card title={t.map.whatIf(`${of.kind} ${of.name}`)} tools={<button onClick={close}>{t.action.close}</button>}>
      <p class="row">
        <Badge state={stateOf(of)} /> {[of.detail, of.condition].filter(Boolean).join(" · ")}
      </p>
      {stops.length + moves.length + degrades.length === 0 && <p class="lead">{t.map.harmless}</p>}
      <Sentences title={t.map.stops} of={links(stops)} />
      <Sentences title={t.map.moves} of={links(moves)} />
      <Sentences title={t.map.degrades} of={links(degrades)} />
    </Card>
  );
}

const Sheet = (p: { gaps: string[]; failing?: MapPart; close: () => void; children: ComponentChildren }) => (
  <>
    {p.gaps.map((gap) => (
      <Notice key={gap} tone="warn">
        {gap}
      </Notice>
    ))}
    <div class={p.failing ? "beside wide" : undefined}>
      <div class="card">{p.children}</div>
      <div class="sticky" aria-live="polite">
        {p.failing && <Loss of={p.failing} close={p.close} />}
      </div>
    </div>
  </>
);

/** A service that runs is degraded while something below it is. */
function serviceBox(g: GroupInfo, parts: Parts): Box {
  const id = `group:${g.name}`;
  const ailing = [...below(id, parts)].some((part) =>
    [MapPart_State.DEGRADED, MapPart_State.FAILED].includes(parts.get(part)?.state ?? MapPart_State.HEALTHY),
  );
  return {
    id,
    name: g.name,
    kind: g.activeOn.length > 0 ? t.holds.on(g.activeOn.join(", ")) : "",
    state: known(g.state === GroupState.ONLINE && ailing ? ["warn", t.state.degraded] : groupState(g.state)),
    needs: [],
  };
}

/** Volumes that no service needs, without those that only serve snapshots and replicas. */
function otherVolumes(parts: Parts): Box[] {
  const needed = new Set([...parts.values()].flatMap((part) => part.needs.flatMap((need) => need.of)));
  return [...parts.values()]
    .filter((part) => part.kind === "volume" && !needed.has(part.id) && !/snapshot$|\.(srl|snaplog)$/.test(part.detail))
    .map((part) => ({ id: part.id, name: part.name, kind: part.detail, state: stateOf(part), needs: [] }));
}

function Services() {
  const { status } = useLive();
  const [filter, setFilter] = useState("");
  const [selected, select] = useState("");
  const groups = status?.groups ?? [];
  const whole = groups.length <= mostServices;
  const map = useQuery(String(whole), async (api, o) => (whole ? api.map.show({}, o) : null), everyMs);
  const parts: Parts = new Map(map.data?.parts.map((part) => [part.id, part]));
  const failing = parts.get(selected);
  const calm = (box: Box) => Number(["good", "idle"].includes(box.state[0]));
  const services = groups
    .filter((g) => g.name.toLowerCase().includes(filter.trim().toLowerCase()))
    .filter((g) => filter !== "" || !isSupporting(g) || isTroubled(g))
    .map((g) => serviceBox(g, parts))
    .toSorted((a, b) => calm(a) - calm(b) || (a.name < b.name ? -1 : 1));
  const nodes = (status?.nodes ?? []).map((n) => ({
    id: `node:${n.name}`,
    name: n.name,
    kind: t.overview.groups(n.groups.length),
    state: stateOfNode(n),
    needs: [],
  }));
  const shelves = [
    { title: t.map.services, boxes: services.slice(0, mostServices) },
    { title: t.map.nodes, boxes: nodes },
    { title: t.map.otherVolumes, boxes: filter ? [] : otherVolumes(parts) },
  ];
  const choose = (id: string) =>
    id === "" || (whole && id.startsWith("node:")) ? select(id) : location.assign(href("map", id));
  return (
    <>
      <Heading title={t.map.title} tools={<Search label={t.overview.filter} value={filter} set={setFilter} />}>
        <span class="quiet">{services.length > mostServices ? t.map.some(mostServices) : t.map.first}</span>
      </Heading>
      <Answer of={map}>
        {(m) => (
          <Sheet gaps={m?.gaps ?? []} failing={failing} close={() => select("")}>
            <Shelves
              label={t.map.title}
              of={shelves.map((shelf) => ({ ...shelf, boxes: shelf.boxes.map((box) => withFate(box, failing)) }))}
              selected={selected}
              select={choose}
            />
          </Sheet>
        )}
      </Answer>
    </>
  );
}

/** A service with all below it, or another part with all above and below. Only the target shows its nodes. */
function boxesOf(all: MapPart[], targets: string[]): Box[] {
  const parts: Parts = new Map(all.map((part) => [part.id, part]));
  const isService = targets.length === 1 && targets[0]?.startsWith("group:");
  const own = below(targets[0] ?? "", parts);
  const needsOf = (part: MapPart) =>
    part.needs.filter((need) => !need.placement || [part.id, ...need.of].some((id) => targets.includes(id)));
  const kept = all.filter((part) => !isService || own.has(part.id));
  const shown = new Set([...targets, ...kept.flatMap((part) => needsOf(part).flatMap((need) => need.of))]);
  return all
    .filter((part) => shown.has(part.id) || (kept.includes(part) && part.kind !== "node"))
    .map((part) => ({
      id: part.id,
      name: part.name,
      kind: part.kind,
      state: stateOf(part),
      needs: needsOf(part).flatMap((need) => need.of.map((id) => ({ id, loose: need.count < need.of.length }))),
    }));
}

function Opened({ target }: { target: string }) {
  const map = useQuery(target, (api, o) => api.map.show({ target }, o), everyMs);
  const [selected, select] = useState("");
  const failing = map.data?.parts.find((part) => part.id === selected);
  const group = target.startsWith("group:") && target.slice("group:".length);
  return (
    <>
      <Heading
        title={t.map.of(target.replace(":", " "))}
        tools={
          <div class="row">
            {group && <a href={href("group", group)}>{t.map.toGroup}</a>}
            <a class="button" href="#/map">
              {t.map.all}
            </a>
          </div>
        }
      >
        <span class="quiet">{t.map.lead}</span>
      </Heading>
      <Answer of={map}>
        {({ parts, targets, gaps }) => (
          <Sheet gaps={gaps} failing={failing} close={() => select("")}>
            <Graph
              label={t.map.title}
              fill
              boxes={boxesOf(parts, targets).map((box) => withFate(box, failing))}
              selected={selected}
              select={select}
            />
          </Sheet>
        )}
      </Answer>
    </>
  );
}

export const ServiceMap = ({ name }: { name: string }) => (name ? <Opened key={name} target={name} /> : <Services />);
