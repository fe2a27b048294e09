// Boxes that are buttons: in layers with arrows, or side by side.
import { Graph as Dagre, layout } from "@dagrejs/dagre";
import { useMemo } from "preact/hooks";
import type { State } from "../states";
import { t } from "../text";
import { Badge, Paged, Quiet } from "./basics";
import { readable, type Size, Viewport } from "./viewport";

export interface Box {
  id: string;
  name: string;
  kind: string;
  state: State;
  /** The boxes that it needs. A loose need is one of several that would do. */
  needs: { id: string; loose?: boolean }[];
  dim?: boolean;
}

interface Point {
  x: number;
  y: number;
}

const width = 184;
const height = 50;
const gap = 10;
const margin = 6;
/** The layout of more boxes would take seconds. */
const mostBoxes = 150;

type Shape = [id: string, needs: Box["needs"]][];

function place(shape: Shape) {
  const g = new Dagre().setGraph({ nodesep: 14, edgesep: 8, ranksep: 22, marginx: margin, marginy: margin });
  // The library keeps ids as keys of objects, so it gets numbers instead of people's names.
  const ids = new Map(shape.map(([id], i) => [id, String(i)]));
  for (const id of ids.values()) g.setNode(id, { width, height });
  shape.forEach(([, needs], i) => {
    for (const need of needs) {
      const to = ids.get(need.id);
      if (to) g.setEdge(String(i), to, { loose: need.loose });
    }
  });
  layout(g);
  const size = g.graph() as Size;
  const boxes = shape.map((_, i) => g.node(String(i)) as Point);
  return { size, boxes, edges: g.edges().map((e) => g.edge(e) as { points: Point[]; loose?: boolean }) };
}

/** A path that is rounded at the points in between. */
function curve([first, ...rest]: Point[]): string {
  return rest.reduce((path, p, i) => {
    const next = rest[i + 1];
    return path + (next ? `Q${p.x} ${p.y} ${(p.x + next.x) / 2} ${(p.y + next.y) / 2}` : `L${p.x} ${p.y}`);
  }, `M${first?.x} ${first?.y}`);
}

interface Selection {
  selected: string;
  select: (id: string) => void;
}

const Button = ({ box, at, selected, select }: Selection & { box: Box; at?: Point }) => (
  <button
    class={`box ${box.state[0]} ${box.dim ? "dim" : ""}`}
    style={{
      width: `${width}px`,
      height: `${height}px`,
      ...(at && { left: `${at.x - width / 2}px`, top: `${at.y - height / 2}px` }),
    }}
    title={`${box.name} · ${box.kind}`}
    aria-pressed={box.id === selected}
    onClick={() => select(box.id === selected ? "" : box.id)}
  >
    <b>{box.name}</b>
    <span class="quiet">{box.kind}</span>
    <Badge state={box.state} />
    <span class="unseen">{t.needs(box.needs.map((n) => n.id))}</span>
  </button>
);

export function Graph({
  label,
  boxes,
  fill,
  ...selection
}: Selection & { label: string; boxes: Box[]; fill?: boolean }) {
  // Only another shape moves the boxes; a change of state does not.
  const shape = boxes.length > mostBoxes ? "" : JSON.stringify(boxes.map((b) => [b.id, b.needs]));
  const placed = useMemo(() => shape && place(JSON.parse(shape) as Shape), [shape]);
  const button = (box: Box, at?: Point) => <Button key={box.id} box={box} at={at} {...selection} />;
  if (!placed) {
    return (
      <>
        <Quiet>{t.map.tooLarge(boxes.length)}</Quiet>
        <Paged of={boxes}>{(some) => <div class="row">{some.map((box) => button(box))}</div>}</Paged>
      </>
    );
  }
  const drawing = (
    <>
      <svg width={placed.size.width} height={placed.size.height} aria-hidden="true">
        <marker id="arrow" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="5" markerHeight="5" orient="auto">
          <path d="M0 0l8 4-8 4z" />
        </marker>
        {placed.edges.map((e, i) => (
          <path key={i} class={e.loose ? "edge loose" : "edge"} d={curve(e.points)} marker-end="url(#arrow)" />
        ))}
      </svg>
      {boxes.map((box, i) => button(box, placed.boxes[i]))}
    </>
  );
  return <Viewport label={label} fill={fill} draw={() => ({ size: placed.size, drawing })} />;
}

export interface Shelf {
  title: string;
  boxes: Box[];
}

const titleHeight = 28;

const sizeOf = (shelves: Shelf[], columns: number): Size => ({
  width: columns * (width + gap) - gap + 2 * margin,
  height: shelves.reduce((sum, s) => sum + titleHeight + Math.ceil(s.boxes.length / columns) * (height + gap), 0),
});

/** As many columns as the room has, and more while that gets all boxes in at a readable size. */
function columnsFor(shelves: Shelf[], room: Size): number {
  const across = (columns: number) => room.width / sizeOf(shelves, columns).width;
  const scale = (columns: number) => Math.min(1, across(columns), room.height / sizeOf(shelves, columns).height);
  let best = Math.max(1, Math.floor(room.width / (width + gap)));
  for (let columns = best + 1; across(columns) >= readable; columns++) {
    if (scale(columns) > scale(best)) best = columns;
  }
  return best;
}

/** Boxes side by side under their titles, without arrows. */
export function Shelves({ label, of, ...selection }: Selection & { label: string; of: Shelf[] }) {
  const shelves = of.filter((shelf) => shelf.boxes.length > 0);
  function draw(room: Size) {
    const columns = columnsFor(shelves, room);
    const drawing = shelves.map((shelf, n) => {
      const top = sizeOf(shelves.slice(0, n), columns).height;
      const at = (i: number) => ({
        x: margin + (i % columns) * (width + gap) + width / 2,
        y: top + titleHeight + Math.floor(i / columns) * (height + gap) + height / 2,
      });
      return (
        <div key={shelf.title}>
          <h2 class="kind" style={{ left: `${margin}px`, top: `${top + 4}px` }}>
            {shelf.title}
          </h2>
          {shelf.boxes.map((box, i) => (
            <Button key={box.id} box={box} at={at(i)} {...selection} />
          ))}
        </div>
      );
    });
    return { size: sizeOf(shelves, columns), drawing };
  }
  return <Viewport label={label} fill draw={draw} />;
}
