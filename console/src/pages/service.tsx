// A service: how clients reach it, its data, what protects it, its snapshots and schedules.
import { timestampMs } from "@bufbuild/protobuf/wkt";
import { useState } from "preact/hooks";
import { only } from "../actions/action";
import { groupActions } from "../actions/groups";
import { serviceActions } from "../actions/services";
import { siteActions } from "../actions/sites";
import { administer } from "../actions/storage";
import * as act from "../actions/upkeep";
import { bytes, duration, time } from "../format";
import { Assurance, type Promise as Promised } from "../gen/health_pb";
import { Role } from "../gen/objects_pb";
import { type Recipe, RecipeStorage, type ServiceInfo, type ShowServiceResponse } from "../gen/recipes_pb";
import type { Service as Document, ServiceSchedule } from "../gen/serviceruns_pb";
import type { GroupInfo } from "../gen/services_pb";
import type { SnapshotInfo } from "../gen/snapshots_pb";
import { hasQuorum, live, may, useLive } from "../live";
import { Backups } from "../parts/backups";
import { Answer, Badge, Card, EventList, Facts, Gaps, Heading, href } from "../parts/basics";
import { Notice, Quiet, Sentences, Table } from "../parts/basics";
import { Actions } from "../parts/buttons";
import * as part from "../parts/services";
import { useFollowing, useOnce, useQuery } from "../query";
import { known, stateOfNode, unknown, worded } from "../states";
import { t } from "../text";

const s = t.service;

interface Shown {
  info: ServiceInfo;
  doc: Document;
  /** Unset: it is not known yet, or the node lacks it. */
  recipe?: Recipe;
  answer: ShowServiceResponse;
}

/** Each look at a password is an event. So it is asked for once, and only at a person's wish. */
function Password({ service }: { service: string }) {
  const shown = useOnce(service, (api, o) => api.recipes.showService({ name: service, password: true }, o));
  return <Answer of={shown}>{({ client }) => <code class="login">{client}</code>}</Answer>;
}

function Access({ info, doc, recipe, answer }: Shown) {
  const [reveals, reveal] = useState(false);
  const { name } = info;
  const hasPassword = may(Role.ADMINISTRATOR) && !!recipe?.secrets.length;
  const actions = administer(
    recipe && act.set(doc, recipe),
    !!recipe?.setPassword && act.newPassword(name),
    recipe?.upgrade && act.upgrade(name),
  );
  const parameters = Object.entries(doc.parameters).map((pair) => pair.join("="));
  return (
    // An action may change the password, so the one that is shown goes with the click.
    <Card title={s.access} tools={<Actions small of={actions} before={() => reveal(false)} />}>
      <Facts
        of={[
          [t.node.address, info.address],
          [
            s.login,
            reveals ? <Password service={name} /> : answer.client && <code class="login">{answer.client}</code>,
          ],
          [s.parameters, parameters.toSorted().join(", ")],
        ]}
      />
      {hasPassword && (
        <div class="row small">
          <button onClick={() => reveal(!reveals)}>{reveals ? s.hidePassword : s.showPassword}</button>
        </div>
      )}
    </Card>
  );
}

function Data({ info, doc }: Shown) {
  const mirrored = part.isMirrored(info);
  const cluster = live.status?.nodes ?? [];
  const hasAll = (node: string) => doc.nodes.includes(node) && (!mirrored || info.copies.includes(node));
  const others = cluster.map((n) => n.name).filter((node) => !hasAll(node));
  const lacking = doc.nodes.filter((node) => !info.copies.includes(node));
  const actions = administer(
    mirrored && act.grow(doc),
    info.node !== "" && info.copies.length < info.wantedCopies && act.replaceDisk(info.name, lacking),
    others.length > 0 && act.addNode(doc, others, mirrored),
    doc.nodes.length > 2 && act.removeNode(doc),
  );
  const copyOn = (node: string) => {
    if (info.wantedCopies === 0) return <Badge state={unknown} />;
    return info.copies.includes(node) ? <Badge state={known(["good", s.complete])} /> : s.noCopy;
  };
  const row = (node: string) => {
    const n = cluster.find((one) => one.name === node);
    const runsHere = hasQuorum() && live.groups.get(info.name)?.activeOn.includes(node);
    return [
      <span key="" class="row">
        <a href={href("node", node)}>{node}</a>
        {runsHere && <span class="quiet">{s.runsHere}</span>}
      </span>,
      <Badge key="" state={n ? stateOfNode(n) : unknown} />,
      ...(mirrored ? [copyOn(node)] : []),
    ];
  };
  const growth = doc.growLimit ? s.growsTo(doc.growLimit) : s.growsNot;
  return (
    <Card title={s.data} tools={<Actions small of={actions} />}>
      <part.Fill of={info} />
      <Quiet>{mirrored ? growth : info.storage === RecipeStorage.LOCAL ? s.onEachNode : s.noData}</Quiet>
      <Table
        label={t.map.nodes}
        head={[t.column.node, t.column.state, ...(mirrored ? [s.data] : [])]}
        rows={doc.nodes.map(row)}
      />
    </Card>
  );
}

/** What speaks against a promise is in sight. What holds is folded away. */
function Evidence({ of }: { of: Promised }) {
  const holding = of.evidence.filter((e) => e.state === Assurance.HOLDS);
  const open = of.evidence.filter((e) => e.state !== Assurance.HOLDS);
  return (
    <div class="promise">
      <Badge state={part.stateOfPromise(of)} />
      <Sentences of={open.map((e) => e.why || e.message)} />
      {holding.length > 0 && (
        <details>
          <summary>{s.evidence(holding.length)}</summary>
          <Sentences of={holding.map((e) => e.message)} />
        </details>
      )}
    </div>
  );
}

function Protection({ info, doc, answer }: Shown) {
  const joined = (live.status?.sites ?? []).filter((site) => !site.local).map((site) => site.name);
  const global = live.status?.globalGroups.find((g) => g.name === info.name);
  const [site] = doc.sites;
  const canBeProtected = info.storage === RecipeStorage.FILES;
  const actions = [
    ...(global ? siteActions(global) : []),
    ...administer(canBeProtected && joined.length > 0 && act.protect(doc, joined), site && act.unprotect(info.name)),
  ];
  const alone = canBeProtected && joined.length === 0 ? s.joinFirst : s.oneSite;
  return (
    <Card title={s.protection} tools={<Actions small of={actions} />}>
      {part.isMirrored(info) && (
        <p>
          <Badge state={part.stateOfCopies(info)} />
        </p>
      )}
      {answer.promises.map((p) => (
        <Evidence key={p.code + p.node + p.site + p.zone} of={p} />
      ))}
      {!info.node && <Quiet>{s.noPromises}</Quiet>}
      {site && <Quiet>{s.standby(site.name, !!site.automatic)}</Quiet>}
      {info.otherSites.length === 0 && <Quiet>{alone}</Quiet>}
    </Card>
  );
}

function Snapshots({ info: { name }, answer: { snapshots } }: Shown) {
  const row = (one: SnapshotInfo) => [
    one.name,
    one.taken && time(timestampMs(one.taken)),
    <>
      <Badge state={one.state ? worded(one.state) : unknown} />
      {one.reason && <Quiet>{one.reason}</Quiet>}
    </>,
    one.state && bytes(one.used),
    <Actions key="" small of={administer(act.restore(name, one.name), act.deleteSnapshot(name, one.name))} />,
  ];
  const head = [t.column.name, t.storage.taken, t.column.state, t.storage.used, t.action.actions];
  return (
    <Card title={t.storage.snapshots} tools={<Actions small of={administer(act.takeSnapshot(name))} />}>
      {snapshots.length > 0 && <Table label={t.storage.snapshots} head={head} rows={snapshots.toReversed().map(row)} />}
      {snapshots.length === 0 && <Quiet>{s.noSnapshots}</Quiet>}
    </Card>
  );
}

function when({ every, at, timeZone }: ServiceSchedule): string {
  const days = Number(every?.seconds ?? 0) / 86_400;
  return Number.isInteger(days) ? s.daily(days || 1, at, timeZone) : s.every(duration(every));
}

function Schedules({ doc: { name, schedules } }: Shown) {
  const row = (one: ServiceSchedule) => [
    one.name,
    when(one),
    one.keep,
    <Actions key="" small of={administer(act.endSchedule(name, one.name))} />,
  ];
  const head = [t.column.name, s.when, s.keeps, t.action.actions];
  return (
    <Card title={s.schedules} tools={<Actions small of={administer(act.addSchedule(name))} />}>
      {schedules.length > 0 && <Table label={s.schedules} head={head} rows={schedules.map(row)} />}
      {schedules.length === 0 && <Quiet>{s.noSchedules}</Quiet>}
    </Card>
  );
}

const More = ({ info }: Shown) => (
  <Card title={s.more} tools={<Actions small of={serviceActions(info.name)} />}>
    <p class="row">
      <a href={href("group", info.name)}>{s.toGroup}</a>
      {may(Role.GUEST) && part.isMirrored(info) && <a href={href("storage", info.name)}>{s.toDisks}</a>}
      {may(Role.GUEST) && <a href={href("map", `group:${info.name}`)}>{t.group.onMap}</a>}
    </p>
  </Card>
);

/** Of a group's actions, these are the daily ones. Its own page has all. */
function dailyActions(g: GroupInfo) {
  const a = t.action;
  const daily: unknown[] = [a.cancelSwitch, a.clear, a.online, a.switch, a.unfreeze, a.offline];
  const restart = may(Role.OPERATOR, g.name) && !g.frozen && act.restart(g.name);
  return only(restart, ...groupActions(g, false).filter((action) => daily.includes(action.words)));
}

function Parts(shown: Shown) {
  const { info, doc, answer } = shown;
  return (
    <>
      <Gaps of={info.troubles} />
      {answer.notes.map((note) => (
        <Notice key={note} tone="idle">
          {note}
        </Notice>
      ))}
      <div class="beside">
        <div class="stack">
          <Access {...shown} />
          <Protection {...shown} />
        </div>
        <div class="stack">
          <Data {...shown} />
          {doc.copies > 0 && <Schedules {...shown} />}
        </div>
      </div>
      {doc.copies > 0 && <Snapshots {...shown} />}
      {part.isMirrored(info) && may(Role.GUEST, info.name) && <Backups doc={doc} />}
      <More {...shown} />
    </>
  );
}

export function Service({ name }: { name: string }) {
  const group = useLive().groups.get(name);
  const shown = useFollowing(name, (api, o) => api.recipes.showService({ name }, o), part.servicesEveryMs);
  const recipes = useQuery("", (api, o) => api.recipes.list({}, o), 60_000).data?.recipes;
  const events = useQuery(name, async (api, o) => (group ? api.events.list({ group: name, limit: 5 }, o) : null));
  const runs = part.useServiceRuns().filter((run) => part.serviceOfRun(run) === name);
  const recipe = shown.data?.service?.recipe;
  return (
    <>
      <Heading
        kind={[s.kind, recipe].filter(Boolean).join(" · ")}
        title={name}
        tools={group && recipe && <Actions of={dailyActions(group)} />}
      >
        {group && <Badge state={part.stateOfService(group)} />}
        {group?.frozen && <Badge state={["held", t.state.frozen]} />}
        {group && <part.Place of={group} />}
      </Heading>
      {runs.map((run) => (
        <Notice key={run.id} tone="busy">
          {part.describeRun(run)}
        </Notice>
      ))}
      <Answer of={shown}>
        {(answer) =>
          answer.service &&
          answer.document && (
            <Parts
              info={answer.service}
              doc={answer.document}
              recipe={recipes?.find((r) => r.name === recipe)}
              answer={answer}
            />
          )
        }
      </Answer>
      {events.data && (
        <Card title={t.overview.recent}>
          <EventList of={events.data.events.toReversed()} />
        </Card>
      )}
    </>
  );
}
