// Other clusters, the groups that move between them, and the reports of drills.
import { siteActions, to } from "../actions/sites";
import { problemOf } from "../api";
import { time } from "../format";
import type { GlobalGroup, GroupAtSite } from "../gen/global_pb";
import type { StatusResponse } from "../gen/services_pb";
import { Answer, Badge, Card, Heading, Notice, Paged, Quiet, Table } from "../parts/basics";
import { Actions } from "../parts/buttons";
import { DrillReport } from "../parts/reports";
import { useQuery } from "../query";
import { known, lastKnown, type State, worded } from "../states";
import { t } from "../text";

function stateAt(g: GlobalGroup, at: GroupAtSite): State {
  const resting: State = at.site === g.holder ? ["idle", t.state.offline] : ["idle", t.sites.standsBy];
  const running: State = at.nodes.length > 0 ? ["good", t.state.online] : ["busy", t.sites.active];
  const state: State = at.active ? running : at.unready ? ["warn", t.sites.unready] : resting;
  return at.current ? known(state) : lastKnown(state);
}

const Global = ({ of: g }: { of: GlobalGroup }) => (
  <Card title={g.name} tools={<Actions of={siteActions(g)} />}>
    <Table
      label={g.name}
      head={[t.column.site, t.column.state, t.sites.notesHead]}
      rows={g.sites.map((at) => [
        at.site,
        <Badge key="" state={stateAt(g, at)} />,
        [
          at.site === g.holder && t.sites.hasTicket,
          at.nodes.length > 0 && t.holds.on(at.nodes.join(", ")),
          at.takesOver && t.sites.takesOver,
          at.unready || at.noTakeover,
          at.failedDrill && t.sites.failedDrill(at.failedDrill),
        ]
          .filter(Boolean)
          .join(" · "),
      ])}
    />
  </Card>
);

/** Each site keeps its own drills. */
function Drills({ sites }: { sites: string[] }) {
  const all = useQuery(
    sites.join(),
    async (api, o) => {
      const answers = await Promise.all(
        sites.map((site) =>
          api.global.listDrills({}, to(site, { ...o, timeoutMs: 5000 })).then(
            ({ drills }) => ({ drills, gap: "" }),
            (error) => ({ drills: [], gap: t.sites.noDrillsOf(site, problemOf(error).message) }),
          ),
        ),
      );
      return {
        drills: answers.flatMap((a) => a.drills).toSorted((a, b) => Number(b.startedMs - a.startedMs)),
        gaps: answers.map((a) => a.gap).filter(Boolean),
      };
    },
    3000,
  );
  return (
    <Card title={t.sites.drills}>
      <Answer of={all}>
        {({ drills, gaps }) => (
          <>
            {gaps.map((gap) => (
              <Notice key={gap} tone="warn">
                {gap}
              </Notice>
            ))}
            {drills.length + gaps.length === 0 && <Quiet>{t.sites.noDrills}</Quiet>}
            <Paged of={drills} size={10}>
              {(some) =>
                some.map((d) => (
                  <details key={`${d.site} ${d.number}`}>
                    <summary>
                      <time>{time(d.startedMs)}</time> <Badge state={worded(d.state)} />{" "}
                      {t.sites.drillOf(d.group, d.site, d.message)}
                    </summary>
                    <DrillReport of={d} />
                  </details>
                ))
              }
            </Paged>
          </>
        )}
      </Answer>
    </Card>
  );
}

export const Sites = ({ status }: { status: StatusResponse }) => (
  <>
    <Heading title={t.sites.title}>
      {status.sites
        .filter((site) => !site.local)
        .map((site) => (
          <span key={site.name}>
            {site.name} <Badge state={known(site.connected ? ["good", t.state.up] : ["bad", t.sites.silent])} />
          </span>
        ))}
    </Heading>
    {status.globalGroups.length === 0 && <Quiet>{t.sites.empty}</Quiet>}
    <Paged of={status.globalGroups} size={10}>
      {(some) => some.map((g) => <Global key={g.name} of={g} />)}
    </Paged>
    <Drills sites={status.sites.map((site) => site.name)} />
  </>
);
