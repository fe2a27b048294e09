// The configuration as text. Nothing is applied before its differences and their effects have been shown.
import { create } from "@bufbuild/protobuf";
import { useContext, useState } from "preact/hooks";
import { apply } from "../actions";
import { type Problem, problemOf } from "../api";
import { type Configuration, ConfigurationSchema, Role } from "../gen/objects_pb";
import type { StatusResponse } from "../gen/services_pb";
import { live, may } from "../live";
import { Answer, Card, Choice, Heading, href, Notice, Quiet, Refusal } from "../parts/basics";
import { Begin } from "../parts/dialog";
import { useQuery } from "../query";
import { t } from "../text";

/** A text, and the revision that it was made from. */
interface Draft {
  text: string;
  original: string;
  revision: bigint;
}

async function parse(text: string): Promise<Configuration> {
  return (await live.api.documents.parse({ text })).documents ?? create(ConfigurationSchema);
}

/** With a name, it edits that group alone. */
export function Config({ name, status }: { name: string; status: StatusResponse }) {
  const begin = useContext(Begin);
  const stored = useQuery(
    `${name} ${status.configRevision}`,
    async (api, o): Promise<Draft> => {
      const all = (await api.config.export({ hideSecrets: true }, o)).configuration ?? create(ConfigurationSchema);
      const documents = name ? { groups: all.groups.filter((g) => g.name === name) } : { ...all, revision: 0n };
      const { text } = await api.documents.print({ documents }, o);
      return { text, original: text, revision: all.revision };
    },
    600_000,
  );
  const [draft, setDraft] = useState<Draft>();
  const [result, setResult] = useState<Problem | "unchanged">();
  const writable = may(Role.ADMINISTRATOR, name);

  async function review({ text, original, revision }: Draft) {
    setResult(undefined);
    try {
      const action = await apply(await parse(original), await parse(text), !name, revision);
      if (action.diff?.changes.length === 0) return setResult("unchanged");
      begin({ ...action, run: (...given) => action.run(...given).then((outcome) => (setDraft(undefined), outcome)) });
    } catch (error) {
      setResult(problemOf(error));
    }
  }

  const options = ["", ...status.groups.map((g) => g.name).toSorted()].map(
    (g) => [g, g || t.config.everything] as const,
  );
  return (
    <>
      <Heading
        title={t.config.title}
        tools={
          <Choice
            label={t.config.object}
            value={name}
            options={options}
            set={(g) => location.assign(href("config", g))}
          />
        }
      />
      <div role="status" class="outcome">
        {draft && draft.revision !== status.configRevision && <Notice tone="warn">{t.config.stale}</Notice>}
        {result === "unchanged" && <Notice tone="idle">{t.config.unchanged}</Notice>}
      </div>
      {result && result !== "unchanged" && <Refusal problem={result} />}
      <Answer of={draft ? { data: draft } : stored}>
        {(shown) => (
          <Card
            title={t.config.revision(shown.revision)}
            tools={
              writable && (
                <>
                  <button
                    disabled={!draft}
                    onClick={() => {
                      setDraft(undefined);
                      setResult(undefined);
                    }}
                  >
                    {t.config.discard}
                  </button>
                  <button class="primary" disabled={!draft} onClick={() => review(shown)}>
                    {t.config.review}
                  </button>
                </>
              )
            }
          >
            <textarea
              aria-label={t.config.text}
              value={shown.text}
              readOnly={!writable}
              spellcheck={false}
              autocapitalize="off"
              wrap="off"
              onInput={(e) => setDraft({ ...shown, text: e.currentTarget.value })}
            />
            {!writable ? <Quiet>{t.config.readOnly}</Quiet> : !name && <Quiet>{t.config.prunes}</Quiet>}
          </Card>
        )}
      </Answer>
    </>
  );
}
