// A text area for documents, with what their schema allows at the caret beside it.
import type { ComponentChildren } from "preact";
import { useMemo, useRef, useState } from "preact/hooks";
import { useQuery } from "../query";
import { type Help, helpAt, type Schema, type Suggestion } from "../schema";
import { t } from "../text";
import { Quiet } from "./basics";

async function fetchSchema(signal?: AbortSignal): Promise<Schema | null> {
  const answer = await fetch("/console/schema.json", { signal });
  return answer.ok ? ((await answer.json()) as Schema) : null;
}

const Suggestions = ({ of, take }: { of: Help; take?: (s: Suggestion) => void }) => (
  <>
    <h3>{of.path.join(" › ") || t.config.document}</h3>
    {of.description && <p>{of.description}</p>}
    <ul>
      {of.suggestions.map((s) => (
        <li key={s.word} class="small">
          <button disabled={!take} onClick={() => take?.(s)}>
            {s.word}
          </button>{" "}
          <span class="quiet">{s.description}</span>
        </li>
      ))}
    </ul>
  </>
);

/** Without set it is read-only. children stand above the help. */
export function Editor(p: { text: string; set?: (text: string) => void; children?: ComponentChildren }) {
  const area = useRef<HTMLTextAreaElement>(null);
  const schema = useQuery("", (_, o) => fetchSchema(o.signal), 3_600_000).data;
  const [caret, setCaret] = useState<number>();
  const help = useMemo(
    () => (schema && caret !== undefined ? helpAt(schema, p.text, caret) : undefined),
    [schema, p.text, caret],
  );
  const moved = () => setCaret(area.current?.selectionStart);
  function changed() {
    p.set?.(area.current?.value ?? "");
    moved();
  }
  function take(suggestion: Suggestion) {
    if (!area.current || !help || caret === undefined) return;
    area.current.setRangeText(suggestion.insert, caret - help.typed.length, caret, "end");
    area.current.focus();
    changed();
  }
  function pressed(e: KeyboardEvent) {
    const first = help?.suggestions[0];
    if (!p.set || !first || !e.ctrlKey || e.key !== " ") return;
    e.preventDefault();
    take(first);
  }
  return (
    <div class="beside wide">
      <textarea
        ref={area}
        aria-label={t.config.text}
        value={p.text}
        readOnly={!p.set}
        spellcheck={false}
        autocapitalize="off"
        wrap="off"
        onInput={changed}
        onKeyDown={pressed}
        onKeyUp={moved}
        onPointerUp={moved}
      />
      <div class="help" role="group" aria-label={t.config.help} tabIndex={0}>
        {p.children}
        {help && <Suggestions of={help} take={p.set && take} />}
        {schema && <Quiet>{t.config.hint}</Quiet>}
      </div>
    </div>
  );
}
