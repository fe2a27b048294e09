// From the application to the disk, and what the loss of each part would do.
import { useState } from "preact/hooks";
import type { MapPart } from "../gen/map_pb";
import { useLive } from "../live";
import { Answer, Badge, Card, Choice, Heading, href, Notice, Quiet, Sentences } from "../parts/basics";
import { type Box, Graph } from "../parts/graph";
import { useQuery } from "../query";
import { partState, type State } from "../states";
import { t } from "../text";

/** With more groups, the map begins around one of them. */
const wholeUpTo = 12;

/** What becomes of a part when another one fails. */
function fate(part: MapPart, failing?: MapPart): State | undefined {
  if (part.id === failing?.id) return ["bad", t.map.fails];
  if (failing?.loss?.stops.includes(part.id)) return ["bad", t.map.stops];
  if (failing?.loss?.moves.includes(part.id)) return ["busy", t.map.moves];
  return failing?.loss?.degrades.includes(part.id) ? ["warn", t.map.weaker] : undefined;
}

const boxOf = (part: MapPart, failing?: MapPart): Box => ({
  id: part.id,
  name: part.name,
  kind: part.kind,
  state: fate(part, failing) ?? partState(part.state),
  dim: failing && !fate(part, failing),
  needs: part.needs.flatMap((need) => need.of.map((id) => ({ id, loose: need.count < need.of.length }))),
});

function Loss({ of }: { of: MapPart }) {
  const { stops = [], moves = [], degrades = [] } = of.loss ?? {};
  const links = (ids: string[]) =>
    ids.map((id) => (
      <a key={id} href={href("map", id)}>
        {id.replace(":", " ")}
      </a>
    ));
  return (
    <Card title={t.map.whatIf(`${of.kind} ${of.name}`)}>
      <p class="row">
        <Badge state={partState(of.state)} /> {[of.detail, of.condition].filter(Boolean).join(" · ")}
      </p>
      {stops.length + moves.length + degrades.length === 0 && <p class="lead">{t.map.harmless}</p>}
      <Sentences title={t.map.stops} of={links(stops)} />
      <Sentences title={t.map.moves} of={links(moves)} />
      <Sentences title={t.map.degrades} of={links(degrades)} />
    </Card>
  );
}

export function ServiceMap({ name }: { name: string }) {
  const groups = [...useLive().groups.keys()].toSorted();
  const whole = groups.length <= wholeUpTo;
  const target = name || (whole ? "" : `group:${groups[0]}`);
  const map = useQuery(target, (api, o) => api.map.show({ target }, o), 3000);
  const [selected, select] = useState("");
  const failing = map.data?.parts.find((part) => part.id === selected);
  const targets = new Set([...(whole ? [""] : []), target, ...groups.map((g) => `group:${g}`)]);
  const options = [...targets].map((id) => [id, id.replace(":", " ") || t.map.everything] as const);
  return (
    <>
      <Heading
        title={t.map.title}
        tools={
          <Choice
            label={t.map.target}
            value={target}
            options={options}
            set={(id) => location.assign(href("map", id))}
          />
        }
      />
      <Answer of={map}>
        {({ parts, gaps }) => (
          <>
            {gaps.map((gap) => (
              <Notice key={gap} tone="warn">
                {gap}
              </Notice>
            ))}
            <div class="beside wide">
              <div class="card">
                {parts.length === 0 ? (
                  <Quiet>{t.map.empty}</Quiet>
                ) : (
                  <Graph
                    label={t.map.title}
                    boxes={parts.map((part) => boxOf(part, failing))}
                    selected={selected}
                    select={select}
                  />
                )}
              </div>
              <div class="sticky" aria-live="polite">
                {failing ? (
                  <Loss of={failing} />
                ) : (
                  <Card title={t.group.whatIf}>
                    <Quiet>{t.map.lead}</Quiet>
                  </Card>
                )}
              </div>
            </div>
          </>
        )}
      </Answer>
    </>
  );
}
