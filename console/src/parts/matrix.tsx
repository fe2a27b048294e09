// Nodes across, groups down.
import type { ComponentChildren } from "preact";
import type { State } from "../states";
import { t } from "../text";
import { Badge, href, Paged, Scroll } from "./basics";

/** Beyond so many nodes, cells have shapes without words. */
const roomyNodes = 8;

export function Matrix<G extends { name: string }>(p: {
  nodes: { name: string; state: State }[];
  groups: G[];
  /** The states of a group by node. */
  cells: (group: G) => Map<string, State>;
  note?: (group: G) => ComponentChildren;
}) {
  const terse = p.nodes.length > roomyNodes;
  const cell = (state?: State) => {
    if (!state) return null;
    // Most cells of a large cluster are idle, so these are drawn without an element of their own.
    return state[0] === "idle" ? <span class="unseen">{state[1]}</span> : <Badge state={state} terse={terse} />;
  };
  return (
    <Paged of={p.groups} size={terse ? 20 : undefined}>
      {(some) => (
        <Scroll label={t.overview.placement}>
          <table class={terse ? "matrix dense" : "matrix"}>
            <thead>
              <tr>
                <th scope="col">{t.column.group}</th>
                {p.nodes.map((n) => (
                  <th key={n.name} scope="col">
                    <a href={href("node", n.name)}>
                      <span>{n.name}</span>
                      <Badge state={n.state} terse={terse || n.state[0] === "good"} />
                    </a>
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {some.map((g) => {
                const states = p.cells(g);
                return (
                  <tr key={g.name}>
                    <th scope="row">
                      <a href={href("group", g.name)}>{g.name}</a>
                      {p.note?.(g)}
                    </th>
                    {p.nodes.map((n) => (
                      <td
                        key={n.name}
                        data-label={n.name}
                        class={states.get(n.name)?.[0] === "idle" ? "standby" : undefined}
                      >
                        {cell(states.get(n.name))}
                      </td>
                    ))}
                  </tr>
                );
              })}
            </tbody>
          </table>
        </Scroll>
      )}
    </Paged>
  );
}
