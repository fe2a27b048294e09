// What a node's machine tells: its logs, and the processors and memory that it and its guests use.
import type { CallOptions } from "@connectrpc/connect";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Api, onNode } from "../api";
import { bytes } from "../format";
import { Role } from "../gen/objects_pb";
import { may } from "../live";
import { useQuery } from "../query";
import { t } from "../text";
import { Answer, Card, Gauge, href, Quiet, Search, Table } from "./basics";

const everyMs = 3000;

interface Source {
  title: string;
  node: string;
  ask: (api: Api, o: CallOptions) => Promise<{ text: string }>;
}

/** It follows the end, unless somebody has scrolled up. */
function Lines({ title, text }: { title: string; text: string }) {
  const element = useRef<HTMLPreElement>(null);
  const atEndRef = useRef(true);
  useLayoutEffect(() => {
    if (atEndRef.current) element.current?.scrollTo(0, element.current.scrollHeight);
  }, [text]);
  return (
    <pre
      ref={element}
      class="log"
      role="group"
      aria-label={title}
      tabIndex={0}
      onScroll={({ currentTarget: e }) => (atEndRef.current = e.scrollTop + e.clientHeight >= e.scrollHeight - 4)}
    >
      {text}
    </pre>
  );
}

function OpenLog({ title, node, ask, filter }: Source & { filter: string }) {
  const log = useQuery(`${node} ${title}`, (api, o) => ask(api, onNode(node, o)), everyMs);
  const matching = (text: string) =>
    text
      .split("\n")
      .filter((line) => line.toLowerCase().includes(filter.toLowerCase()))
      .join("\n");
  return (
    <Answer of={log}>
      {({ text }) => (matching(text) ? <Lines title={title} text={matching(text)} /> : <Quiet>{t.log.empty}</Quiet>)}
    </Answer>
  );
}

/** A log is read only while it is open. */
export function Log(source: Source) {
  const [open, setOpen] = useState(false);
  const [filter, setFilter] = useState("");
  return (
    <Card
      title={source.title}
      tools={
        <>
          {open && <Search label={t.log.filter} value={filter} set={setFilter} />}
          <button onClick={() => setOpen(!open)}>{open ? t.log.hide : t.log.show}</button>
        </>
      }
    >
      {open && <OpenLog {...source} filter={filter} />}
    </Card>
  );
}

function useUsage(node: string) {
  return useQuery(node, async (api, o) => (may(Role.GUEST) ? api.machine.usage({}, onNode(node, o)) : null), everyMs);
}

export function NodeUsage({ node }: { node: string }) {
  const usage = useUsage(node);
  if (!may(Role.GUEST)) return null;
  return (
    <Card title={t.usage.title}>
      <Answer of={usage}>
        {(m) =>
          m && (
            <>
              <Gauge label={t.usage.processors} value={m.busy} of={m.processors}>
                {t.node.of(m.busy.toFixed(2), String(m.processors))}
              </Gauge>
              <Gauge label={t.usage.memory} value={m.memoryUsed} of={m.memory}>
                {t.node.of(bytes(m.memoryUsed), bytes(m.memory))}
              </Gauge>
              {m.guests.length > 0 && (
                <Table
                  label={t.guest.kind}
                  head={[t.guest.kind, t.usage.processors, t.usage.memory]}
                  rows={m.guests.map((g) => [
                    <a key="" href={href("group", g.group)}>
                      {g.resource}
                    </a>,
                    g.busy.toFixed(2),
                    bytes(g.memoryUsed),
                  ])}
                />
              )}
            </>
          )
        }
      </Answer>
    </Card>
  );
}

const guestHref = (...parts: string[]) => `/guest#${parts.map(encodeURIComponent).join("/")}`;

/** A guest that runs on the node. Only a virtual machine has a screen and a serial port. */
export function Guest(p: { group: string; resource: string; node: string; machine: boolean }) {
  const usage = useUsage(p.node);
  const links = (["screen", "serial"] as const).map((way) => (
    <a key={way} class="button" href={guestHref(p.group, p.resource, way)} target="_blank" rel="noreferrer">
      {t.guest[way]}
    </a>
  ));
  return (
    <Card title={`${t.guest.kind} ${p.resource}`} tools={p.machine && may(Role.ADMINISTRATOR, p.group) && links}>
      <Answer of={usage}>
        {(m) => {
          const own = m?.guests.find((g) => g.group === p.group && g.resource === p.resource);
          return own && <p>{t.usage.guest(own.busy.toFixed(2), bytes(own.memoryUsed), p.node)}</p>;
        }}
      </Answer>
    </Card>
  );
}
