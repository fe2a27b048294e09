// The configuration as text. Nothing is applied before its differences and their effects have been shown.
import { create } from "@bufbuild/protobuf";
import { useContext, useEffect, useState } from "preact/hooks";
import { apply } from "../actions/groups";
import { type Problem, problemOf } from "../api";
import { type Configuration, ConfigurationSchema, Role } from "../gen/objects_pb";
import type { StatusResponse } from "../gen/services_pb";
import { live, may } from "../live";
import { Answer, Card, Choice, Heading, href, Notice, Quiet, Refusal } from "../parts/basics";
import { Begin } from "../parts/buttons";
import { Editor } from "../parts/editor";
import { useQuery } from "../query";
import { t } from "../text";

/** A text, and the revision that it was made from. */
interface Draft {
  text: string;
  original: string;
  revision: bigint;
}

/** Drafts outlast a visit to another page. The key is the group; "" is everything. */
const drafts = new Map<string, Draft | undefined>();

async function parse(text: string): Promise<Configuration> {
  return (await live.api.documents.parse({ text })).documents ?? create(ConfigurationSchema);
}

/** Says what the node can't read in a text, once the typing pauses. */
function Check({ text }: { text: string }) {
  const [problem, setProblem] = useState<Problem>();
  useEffect(() => {
    let current = true;
    const note = (found?: Problem) => current && setProblem(found);
    const timer = setTimeout(
      () =>
        parse(text).then(
          () => note(),
          (error) => note(problemOf(error)),
        ),
      700,
    );
    return () => {
      current = false;
      clearTimeout(timer);
    };
  }, [text]);
  return problem ? <Refusal problem={problem} /> : null;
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
  const [draft, showDraft] = useState(drafts.get(name));
  function setDraft(next?: Draft) {
    drafts.set(name, next);
    showDraft(next);
  }
  const [result, setResult] = useState<Problem | "unchanged">();
  const writable = may(Role.ADMINISTRATOR, name);

  async function review({ text, original, revision }: Draft) {
    setResult(undefined);
    try {
      const action = await apply(await parse(original), await parse(text), !name, revision);
      if (action.changes === 0) return setResult("unchanged");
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
          <div class="row">
            <Choice
              label={t.config.object}
              value={name}
              options={options}
              set={(g) => location.assign(href("config", g))}
            />
            <a class="button" href="#/history">
              {t.versions.title}
            </a>
          </div>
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
            <Editor text={shown.text} set={writable ? (text) => setDraft({ ...shown, text }) : undefined}>
              {draft && !result && <Check text={draft.text} />}
            </Editor>
            {!writable ? <Quiet>{t.config.readOnly}</Quiet> : !name && <Quiet>{t.config.prunes}</Quiet>}
          </Card>
        )}
      </Answer>
    </>
  );
}
