// The frame around the pages: navigation, the connection, and the dialog of an action.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Action } from "./actions/action";
import { time } from "./format";
import { Role } from "./gen/objects_pb";
import type { StatusResponse } from "./gen/services_pb";
import icon from "./icon.svg";
import { hasQuorum, live, may, useLive } from "./live";
import { Config } from "./pages/config";
import { Events } from "./pages/events";
import { Group } from "./pages/group";
import { ServiceMap } from "./pages/map";
import { Node } from "./pages/node";
import { Overview } from "./pages/overview";
import { Quorum } from "./pages/quorum";
import { Replicas } from "./pages/replicas";
import { Service } from "./pages/service";
import { Sites } from "./pages/sites";
import { DiskGroup, Storage } from "./pages/storage";
import { Users } from "./pages/users";
import { Versions } from "./pages/versions";
import { Badge, Choice, Heading, Notice, Quiet } from "./parts/basics";
import { Begin } from "./parts/buttons";
import { Dialog } from "./parts/dialog";
import { signOut } from "./session";
import { health } from "./states";
import { t } from "./text";

interface Page {
  /** Pages with a title are in the navigation. */
  title?: string;
  /** The role that it needs in the whole cluster. */
  role?: Role;
  show: (name: string, status: StatusResponse) => ComponentChildren;
}

const pages = new Map<string, Page>([
  ["", { title: t.overview.title, show: (_, status) => <Overview status={status} /> }],
  ["service", { show: (name) => <Service key={name} name={name} /> }],
  ["group", { show: (name) => <Group key={name} name={name} /> }],
  ["node", { show: (name) => <Node key={name} name={name} /> }],
  ["map", { title: t.map.title, role: Role.GUEST, show: (name) => <ServiceMap name={name} /> }],
  [
    "storage",
    { title: t.storage.title, role: Role.GUEST, show: (name) => (name ? <DiskGroup name={name} /> : <Storage />) },
  ],
  ["replicas", { title: t.replicas.title, role: Role.GUEST, show: () => <Replicas /> }],
  ["sites", { title: t.sites.title, show: (_, status) => <Sites status={status} /> }],
  ["events", { title: t.events.title, show: (name, status) => <Events name={name} status={status} /> }],
  ["quorum", { title: t.quorum.title, show: (_, status) => <Quorum status={status} /> }],
  [
    "config",
    {
      title: t.config.title,
      role: Role.GUEST,
      show: (name, status) => <Config key={name} name={name} status={status} />,
    },
  ],
  ["history", { show: (name, status) => <Versions name={name} status={status} /> }],
  ["users", { title: t.users.title, role: Role.ADMINISTRATOR, show: () => <Users /> }],
]);

function useRoute(): [page: string, name: string] {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const changed = () => setHash(location.hash);
    addEventListener("hashchange", changed);
    changed();
    return () => removeEventListener("hashchange", changed);
  }, []);
  const [, page = "", name = ""] = hash.split("/");
  try {
    return [page, decodeURIComponent(name)];
  } catch {
    return [page, name];
  }
}

function Connection() {
  const source = live.status?.source;
  if (!source) return null;
  if (!live.connected) return <Notice tone="bad">{t.connection.lostSince(time(live.heardAt))}</Notice>;
  return (
    <>
      {source.note && (
        <Notice tone="bad">
          <p>{source.note}</p>
        </Notice>
      )}
      {source.node !== live.firstNode && (
        <Notice tone="idle">{t.connection.handedOver(live.firstNode, source.node)}</Notice>
      )}
    </>
  );
}

export function applyTheme(theme = localStorage.getItem("theme") ?? "auto") {
  localStorage.setItem("theme", theme);
  document.documentElement.setAttribute("data-theme", theme);
  return theme;
}

export function App() {
  const { status, connected, me } = useLive();
  const [page, name] = useRoute();
  const [open, setOpen] = useState<{ action: Action; key: number }>();
  const [theme, setTheme] = useState(() => applyTheme());
  const main = useRef<HTMLElement>(null);
  const shown = pages.get(page);
  // A step of the playback is no new page.
  const place = page === "events" ? page : `${page}/${name}`;
  const visitedRef = useRef(place);
  useEffect(() => {
    if (visitedRef.current === place) return;
    visitedRef.current = place;
    scrollTo(0, 0);
    main.current?.focus({ preventScroll: true });
  }, [place]);
  const state = status && health(status.health);
  const title = [connected ? state?.[1] : t.connection.lost, shown?.title ?? name, status?.cluster, t.product]
    .filter(Boolean)
    .join(" · ");
  useEffect(() => void (document.title = title), [title]);
  const themes = (["auto", "light", "dark"] as const).map((key) => [key, t.theme[key]] as const);
  return (
    <Begin.Provider value={(action) => setOpen(action && { action, key: (open?.key ?? 0) + 1 })}>
      <header class="top">
        <button class="skip" onClick={() => main.current?.focus()}>
          {t.skip}
        </button>
        <a class="brand" href="#/">
          <img src={icon} alt="" />
          {status?.cluster ?? t.product}
        </a>
        <nav aria-label={t.pages}>
          {[...pages]
            .filter(([, p]) => p.title && (!p.role || may(p.role)))
            .filter(([key]) => key !== "sites" || !!status?.sites.length)
            .map(([key, p]) => (
              <a key={key} href={`#/${key}`} aria-current={key === page && "page"}>
                {p.title}
              </a>
            ))}
        </nav>
        <div class="row">
          {connected && state && <Badge state={state} />}
          {connected ? (
            <span class="quiet">{t.connection[hasQuorum() ? "live" : "lastKnown"](status?.source?.node ?? "")}</span>
          ) : (
            <Badge state={status ? ["bad", t.connection.lost] : ["busy", t.connection.connecting]} />
          )}
        </div>
      </header>
      <main ref={main} tabIndex={-1} class={connected ? "" : "stale"}>
        <div role="alert" class="outcome connection">
          <Connection />
        </div>
        {!status ? (
          <Quiet>{t.connection.connecting}</Quiet>
        ) : shown ? (
          shown.show(name, status)
        ) : (
          <Heading title={t.noPage} />
        )}
      </main>
      <footer class="row">
        <span>{me?.who}</span>
        <button onClick={() => signOut(live.api.baseUrl)}>{t.signIn.out}</button>
        <Choice label={t.theme.label} value={theme} options={themes} set={(chosen) => setTheme(applyTheme(chosen))} />
        <span class="quiet">
          {t.product} {status?.source?.version}
        </span>
        <a href="/assets/licenses.txt">{t.licenses}</a>
      </footer>
      {open && <Dialog key={open.key} action={open.action} />}
    </Begin.Provider>
  );
}
