// A layered graph whose boxes are buttons.
import { Graph as Dagre, layout } from "@dagrejs/dagre";
import { useMemo } from "preact/hooks";
import type { State } from "../states";
import { t } from "../text";
import { Badge, Paged, Quiet, Scroll } from "./basics";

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

const width = 196;
const height = 58;
/** The layout of more boxes would take seconds. */
const mostBoxes = 150;

type Shape = [id: string, needs: Box["needs"]][];

function place(shape: Shape) {
  const g = new Dagre().setGraph({ nodesep: 18, ranksep: 34, marginx: 6, marginy: 6 });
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
  const size = g.graph() as { width: number; height: number };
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

export function Graph(p: { label: string; boxes: Box[]; selected: string; select: (id: string) => void }) {
  // Only another shape moves the boxes; a change of state does not.
  const shape = p.boxes.length > mostBoxes ? "" : JSON.stringify(p.boxes.map((b) => [b.id, b.needs]));
  const placed = useMemo(() => shape && place(JSON.parse(shape) as Shape), [shape]);
  const button = (box: Box, at?: Point) => (
    <button
      key={box.id}
      class={`box ${box.state[0]} ${box.dim ? "dim" : ""}`}
      style={{
        width: `${width}px`,
        height: `${height}px`,
        ...(at && { left: `${at.x - width / 2}px`, top: `${at.y - height / 2}px` }),
      }}
      title={box.name}
      aria-pressed={box.id === p.selected}
      onClick={() => p.select(box.id === p.selected ? "" : box.id)}
    >
      <b>{box.name}</b>
      <span class="quiet">{box.kind}</span>
      <Badge state={box.state} />
      <span class="unseen">{t.needs(box.needs.map((n) => n.id))}</span>
    </button>
  );
  if (!placed) {
    return (
      <>
        <Quiet>{t.map.tooLarge(p.boxes.length)}</Quiet>
        <Paged of={p.boxes}>{(some) => <div class="row">{some.map((box) => button(box))}</div>}</Paged>
      </>
    );
  }
  return (
    <Scroll label={p.label}>
      <div class="graph" style={{ width: `${placed.size.width}px`, height: `${placed.size.height}px` }}>
        <svg width={placed.size.width} height={placed.size.height} aria-hidden="true">
          <marker id="arrow" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="5" markerHeight="5" orient="auto">
            <path d="M0 0l8 4-8 4z" />
          </marker>
          {placed.edges.map((e, i) => (
            <path key={i} class={e.loose ? "edge loose" : "edge"} d={curve(e.points)} marker-end="url(#arrow)" />
          ))}
        </svg>
        {p.boxes.map((box, i) => button(box, placed.boxes[i]))}
      </div>
    </Scroll>
  );
}
