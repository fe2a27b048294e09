// A guest's screen or serial port, alone in its tab. Only this page loads their libraries.
import { useEffect, useRef, useState } from "preact/hooks";
import { onNode, problemOf, withReason } from "../api";
import { Line, type Viewer } from "../guest/line";
import { live, useLive } from "../live";
import { Heading, href, Notice } from "../parts/basics";
import { t } from "../text";

interface Target {
  group: string;
  resource: string;
  screen: boolean;
}

function targetOf(hash: string): Target {
  const [group = "", resource = "", way] = hash.slice(1).split("/");
  try {
    return { group: decodeURIComponent(group), resource: decodeURIComponent(resource), screen: way === "screen" };
  } catch {
    return { group, resource, screen: way === "screen" };
  }
}

async function connect(target: Target, node: string, reason: string, element: HTMLElement) {
  const { show } = await (target.screen ? import("../guest/screen") : import("../guest/serial"));
  const options = withReason(reason, onNode(node, {}));
  const { token } = await live.api.machine.openGuest(target, options);
  const line = new Line(live.api, { group: target.group, token }, options);
  return { line, viewer: show(element, line) };
}

export function GuestPage() {
  const { groups, connected, requireReason } = useLive();
  const [target] = useState(() => targetOf(location.hash));
  const element = useRef<HTMLDivElement>(null);
  const viewerRef = useRef<Viewer | undefined>(undefined);
  const [reason, setReason] = useState("");
  /** "new" until the first attempt. */
  const [phase, setPhase] = useState<"new" | "open" | "ended">("new");
  const [why, setWhy] = useState("");
  const node = groups.get(target.group)?.activeOn[0];

  async function open() {
    if (!node || !element.current) return;
    setPhase("open");
    setWhy("");
    viewerRef.current?.close();
    viewerRef.current = undefined;
    try {
      const { line, viewer } = await connect(target, node, reason.trim(), element.current);
      viewerRef.current = viewer;
      addEventListener("pagehide", () => line.close(), { once: true });
      await line.read(viewer.take).finally(() => line.close());
      setWhy(t.guest.ended);
    } catch (error) {
      setWhy(problemOf(error).message);
    }
    setPhase("ended");
  }
  useEffect(() => {
    if (phase === "new" && node && !requireReason) void open();
  });

  const title = `${target.screen ? t.guest.screen : t.guest.serial} · ${target.resource}`;
  useEffect(() => void (document.title = title), [title]);
  function submit(e: Event) {
    e.preventDefault();
    void open();
  }
  const tools = (
    <form class="row" onSubmit={submit}>
      {phase === "open" && target.screen && (
        <button type="button" onClick={() => viewerRef.current?.sendCtrlAltDel?.()}>
          {t.guest.ctrlAltDel}
        </button>
      )}
      {phase !== "open" && requireReason && (
        <input
          aria-label={t.action.reason}
          placeholder={t.action.reason}
          required
          value={reason}
          onInput={(e) => setReason(e.currentTarget.value)}
        />
      )}
      {phase !== "open" && (
        <button class="primary" disabled={!node}>
          {t.guest.connect}
        </button>
      )}
      <a href={`/${href("group", target.group)}`}>{t.map.toGroup}</a>
    </form>
  );
  return (
    <main class="guest">
      <Heading title={title} tools={tools}>
        <span class="quiet">
          {[node && t.holds.on(node), !target.screen && t.guest.hint].filter(Boolean).join(" · ")}
        </span>
      </Heading>
      <div class="outcome" role="alert">
        {connected && !node && <Notice tone="warn">{t.guest.offline(target.group)}</Notice>}
        {why && <Notice tone="warn">{why}</Notice>}
      </div>
      <div ref={element} class={phase === "open" ? "viewer" : "viewer ended"} />
    </main>
  );
}
