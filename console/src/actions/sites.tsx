// The actions on global groups: a move to another site, a drill, and a takeover.
import type { CallOptions } from "@connectrpc/connect";
import { type Api, atSite } from "../api";
import type { GlobalGroup, GroupAtSite } from "../gen/global_pb";
import { Role } from "../gen/objects_pb";
import { SiteTakeoverSchema } from "../gen/siteruns_pb";
import { live, may } from "../live";
import { Notice, Sentences } from "../parts/basics";
import { DrillReport } from "../parts/reports";
import { t } from "../text";
import { type Action, choices, only, type Progress } from "./action";
import { operated } from "./groups";
import { pack, planned } from "./planned";

const a = t.sites.action;

const siteField = (sites: GroupAtSite[]) => () => [
  { key: "site", label: t.column.site, options: choices(sites.map((at) => at.site)) },
];

/** Sends a call to a site, unless that is this cluster. */
export const to = (site: string, o: CallOptions) => (site === live.status?.cluster ? o : atSite(site, o));

function warningsOf(group: string, site: string): string[] {
  const at = live.status?.globalGroups.find((g) => g.name === group)?.sites.find((s) => s.site === site);
  return [
    at?.unready,
    at?.mayVeto && t.sites.mayVeto(site),
    at && at.displaces.length > 0 && t.sites.displaces(at.displaces),
  ].filter((text): text is string => !!text);
}

function switchSite(g: GlobalGroup, others: GroupAtSite[]): Action {
  const group = g.name;
  const atHolder = (o: CallOptions) => to(g.holder, o);
  return {
    words: a.switch,
    name: group,
    note: t.action.notes.siteSwitch,
    fields: siteField(others),
    async preview(api, v, o) {
      await api.global.switch({ group, site: v("site"), dryRun: true }, atHolder(o));
      return {
        view: (
          <>
            <p class="lead">{t.sites.wouldMove(group, g.holder, v("site"), g.replicas)}</p>
            {warningsOf(group, v("site")).map((text) => (
              <Notice key={text} tone="warn">
                {text}
              </Notice>
            ))}
          </>
        ),
      };
    },
    command: (v) => ["group", "switch", group, `--to-site=${v("site")}`],
    async run(api, v, o) {
      return operated((await api.global.switch({ group, site: v("site") }, atHolder(o))).operation, atHolder);
    },
  };
}

async function drillProgress(group: string, site: string, number: bigint, api: Api, o: CallOptions): Promise<Progress> {
  const drill = (await api.global.listDrills({ group }, to(site, o))).drills.find((d) => d.number === number);
  if (!drill) return { state: "failed", text: t.sites.forgotten };
  const view = <DrillReport of={drill} />;
  if (drill.state !== "running")
    return { state: drill.state === "passed" ? "done" : "failed", text: drill.message, view };
  return { state: "running", view, cancel: (from, how) => from.global.cancelDrill({ group }, to(site, how)) };
}

const drillSite = ({ name: group }: GlobalGroup, others: GroupAtSite[]): Action => ({
  words: a.drill,
  name: group,
  note: t.sites.notes.drill,
  fields: siteField(others),
  preview: async (_, v) => ({ view: <Sentences of={warningsOf(group, v("site"))} /> }),
  command: (v) => ["site", "drill", group, `--site=${v("site")}`],
  async run(api, v, o) {
    const { drill } = await api.global.drill({ group }, to(v("site"), o));
    return { follow: (from, how) => drillProgress(group, v("site"), drill?.number ?? 0n, from, how) };
  },
});

const takeOver = (group: string): Action => ({
  ...planned({
    words: a.takeover,
    name: group,
    note: t.sites.notes.takeover,
    dangerous: true,
    node: () => live.status?.source?.node ?? "",
    request: () => pack(SiteTakeoverSchema, { group }),
    risky: true,
    command: () => ["site", "takeover", group, "--force"],
  }),
  local: false,
});

export function siteActions(g: GlobalGroup): Action[] {
  const others = g.sites.filter((at) => at.site !== g.holder);
  const holder = live.status?.sites.find((site) => site.name === g.holder);
  const answers = holder?.local || holder?.connected;
  return only(
    may(Role.OPERATOR, g.name) && answers && others.length > 0 && switchSite(g, others),
    may(Role.OPERATOR, g.name) && others.length > 0 && drillSite(g, others),
    may(Role.ADMINISTRATOR) && holder && !answers && takeOver(g.name),
  );
}
