// One field of a dialog.
import { type DiskChoice, type Field, list } from "../actions/action";
import { atSite } from "../api";
import { bytes } from "../format";
import type { NodePool } from "../gen/pool_pb";
import { useOnce } from "../query";
import { t } from "../text";
import { Answer, Gaps, Quiet, Tick } from "./basics";

interface Entry {
  value: string;
  set: (value: string) => void;
}

/** The unused disks. A tick writes one into the field, where other paths can be typed too. */
function UnusedDisks({ of, value, set }: Entry & { of: DiskChoice }) {
  // A node opens each disk to see what it holds, which would disturb work on it.
  const pool = useOnce(of.site ?? "", (api, o) =>
    api.recipes.listPool({ unused: true }, of.site ? atSite(of.site, o) : o),
  );
  const isOffered = ({ node }: NodePool) => (of.node ? node === of.node : (of.nodes?.includes(node) ?? true));
  const chosen = of.node ? [value] : list(value);
  const choose = (disk: string, ticked: boolean) => {
    const others = of.node ? [] : chosen.filter((other) => other !== disk);
    set([...others, ...(ticked ? [disk] : [])].join(" "));
  };
  const ticksOf = ({ node, unused }: NodePool) =>
    unused.map(({ path, size, content }) => {
      const disk = of.node ? path : `${node}:${path}`;
      const label = [`${node}:${path}`, bytes(size), content ? t.pool.holds(content) : t.pool.looksEmpty].join(" · ");
      return <Tick key={disk} label={label} value={chosen.includes(disk)} set={(ticked) => choose(disk, ticked)} />;
    });
  return (
    <div class="unused wide" role="group" aria-label={t.pool.unused}>
      <Answer of={pool}>
        {({ nodes }) => {
          const offered = nodes.filter(isOffered);
          const ticks = offered.flatMap(ticksOf);
          return (
            <>
              {ticks.length > 0 ? ticks : <Quiet>{t.pool.noneUnused}</Quiet>}
              <Gaps of={offered.map(({ node, problem }) => problem && `${node}: ${problem}`)} />
            </>
          );
        }}
      </Answer>
    </div>
  );
}

export function Input({ of: field, value, set }: Entry & { of: Field }) {
  if (field.tick) return <Tick label={field.label} value={value !== ""} set={(ticked) => set(ticked ? "yes" : "")} />;
  return (
    <>
      <label class={field.disks && !field.disks.node ? "field tall wide" : "field tall"}>
        <span>{field.optional && !field.options ? t.action.optionally(field.label) : field.label}</span>
        {field.options ? (
          <select value={value} onChange={(e) => set(e.currentTarget.value)}>
            {field.options.map(([option, text]) => (
              <option key={option} value={option}>
                {text}
              </option>
            ))}
          </select>
        ) : (
          <input
            {...(field.secret ? { type: "password" } : { type: "text" })}
            value={value}
            placeholder={field.example}
            maxLength={field.key === "reason" ? 200 : undefined}
            autocomplete={field.secret ? "new-password" : "off"}
            autocapitalize="off"
            spellcheck={false}
            onInput={(e) => set(e.currentTarget.value)}
          />
        )}
        {field.hint && <span class="small">{field.hint}</span>}
      </label>
      {field.disks && <UnusedDisks of={field.disks} value={value} set={set} />}
    </>
  );
}
