// Whole services by recipes: create, test and delete. The node makes the plan, and carries it out.
import type { CallOptions } from "@connectrpc/connect";
import type { Api } from "../api";
import { bytes } from "../format";
import { Role } from "../gen/objects_pb";
import * as pb from "../gen/recipes_pb";
import { may } from "../live";
import { Badge, Gauge, Notice, Output, Quiet } from "../parts/basics";
import type { State } from "../states";
import { t } from "../text";
import { type Action, choices, type Field, only, type Progress, type Values } from "./action";

const s = t.service;
const { ServiceRun_State: RunState, ServiceStep_State: StepState, ServiceCheck_Result: Result } = pb;

function Plan({ of }: { of: pb.ServiceRun }) {
  const text = (c: pb.ServiceCheck) => (c.node ? `${c.node}: ${c.text}` : c.text);
  const having = (result: pb.ServiceCheck_Result) => of.checks.filter((c) => c.result === result).map(text);
  const commands = of.steps.flatMap((step) => step.commands);
  return (
    <>
      {having(Result.FAILED).map((why) => (
        <Notice key={why} tone="bad">
          {why}
        </Notice>
      ))}
      {having(Result.WARNING).map((why) => (
        <Notice key={why} tone="warn">
          {why}
        </Notice>
      ))}
      <ol class="sentences">
        {of.steps.map((step, i) => (
          <li key={i}>{step.title}</li>
        ))}
      </ol>
      {having(Result.OK).length > 0 && (
        <details>
          <summary>{t.sites.checks(having(Result.OK).length)}</summary>
          <Output text={having(Result.OK).join("\n")} />
        </details>
      )}
      {commands.length > 0 && (
        <details>
          <summary>{s.byHand}</summary>
          <Output text={[commands.join("\n"), of.documents].filter(Boolean).join("\n\n")} />
        </details>
      )}
    </>
  );
}

const stepStates: Record<number, State> = {
  [StepState.RUNNING]: ["busy", t.overview.running],
  [StepState.DONE]: ["good", s.done],
  [StepState.FAILED]: ["bad", t.state.failed],
};

const Steps = ({ of }: { of: pb.ServiceRun }) => (
  <>
    {of.client && <Output text={of.client} />}
    <ol class="steps">
      {of.steps.map((step, i) => (
        <li key={i} class="line">
          <Badge state={stepStates[step.state] ?? ["idle", t.state.waiting]} terse />
          <div>
            {step.title}
            {step.state === StepState.RUNNING && step.progress && <Quiet>{step.progress}</Quiet>}
            {step.state === StepState.RUNNING && step.total > 0 && (
              <Gauge label={s.copied} value={step.done} of={step.total}>
                {t.node.of(bytes(step.done), bytes(step.total))}
              </Gauge>
            )}
          </div>
        </li>
      ))}
    </ol>
  </>
);

async function progressOf(id: string, api: Api, o: CallOptions): Promise<Progress> {
  const { run } = await api.recipes.getRun({ id }, o);
  if (!run) return { state: "failed" };
  const view = <Steps of={run} />;
  if (run.state !== RunState.RUNNING) {
    return { state: run.state === RunState.DONE ? "done" : "failed", text: run.message, view };
  }
  const part = run.steps.filter((step) => step.state === StepState.DONE).length / (run.steps.length || 1);
  return { state: "running", view, part, cancel: (to, how) => to.recipes.cancelRun({ id }, how) };
}

type Call = (
  api: Api,
  v: Values,
  o: CallOptions,
  how: { dryRun?: boolean; agreed?: string[] },
) => Promise<pb.ServiceRunResponse>;

/** The plan and the run are the same call. */
const planned = (call: Call): Pick<Action, "preview" | "previewEveryMs" | "run"> => ({
  previewEveryMs: 60_000,
  async preview(api, v, o) {
    const { run } = await call(api, v, o, { dryRun: true });
    const refused = run?.state !== RunState.PLANNED;
    return { view: run && <Plan of={run} />, refused, questions: refused ? [] : run?.questions, command: run?.command };
  },
  async run(api, v, o, agreed) {
    const { run } = await call(api, v, o, { agreed });
    return { follow: (to, how) => progressOf(run?.id ?? "", to, how) };
  },
});

const parameterField = (p: pb.RecipeParameter): Field => ({
  key: `parameter ${p.name}`,
  label: p.name,
  hint: p.description,
  optional: !p.required,
  rare: !p.required,
  example: p.default,
  // Without a default, the parameter may stay unset.
  options: p.words.length > 0 ? choices(p.required || p.default ? p.words : ["", ...p.words]) : undefined,
  initial: p.words.length > 0 ? p.default : undefined,
});

function recipeFields(r: pb.Recipe): Field[] {
  const { FILES, VOLUME, LOCAL } = pb.RecipeStorage;
  const mirrored = [FILES, VOLUME].includes(r.storage);
  const [optional, rare] = [true, true];
  const all: (Field | false)[] = [
    { key: "name", label: t.column.name, example: "shop" },
    r.address !== pb.RecipeAddress.UNSPECIFIED && {
      key: "address",
      label: t.node.address,
      example: "10.0.1.100/24",
      optional: r.address === pb.RecipeAddress.OPTIONAL,
    },
    mirrored && { key: "disks", label: t.column.disks, example: "n1:/dev/sdb n2:/dev/sdb", optional: r.disksOptional },
    mirrored && { key: "size", label: t.column.size, example: "100G", optional },
    { key: "nodes", label: t.map.nodes, example: "n1 n2", optional, rare },
    [FILES, LOCAL].includes(r.storage) && { key: "dir", label: s.dir, example: "/srv/NAME", optional, rare },
    r.from !== "" && { key: "from", label: s.from, hint: r.from, optional },
    ...r.parameters.map(parameterField),
    mirrored && { key: "erase", label: s.erase, tick: true },
  ];
  return all.filter((field) => !!field);
}

const list = (text: string) => text.split(/[\s,]+/).filter(Boolean);

export function createService(recipes: pb.Recipe[]): Action {
  const chosen = (v: Values) => recipes.find((r) => r.name === v("recipe"));
  return {
    words: s.action.create,
    name: "",
    fields(v) {
      const recipe = chosen(v);
      const options = choices(recipes.map((r) => r.name));
      const first = { key: "recipe", label: s.recipe, options, initial: "postgresql", hint: recipe?.description };
      return [first, ...(recipe ? recipeFields(recipe) : [])];
    },
    ...planned((api, v, o, how) => {
      const given = (chosen(v)?.parameters ?? []).map((p) => [p.name, v(`parameter ${p.name}`)] as const);
      const request = {
        recipe: v("recipe"),
        name: v("name"),
        address: v("address"),
        disks: list(v("disks")),
        erase: v("erase") ? list(v("disks")) : [],
        size: v("size"),
        nodes: list(v("nodes")),
        dir: v("dir"),
        from: v("from"),
        parameters: Object.fromEntries(given.filter(([, value]) => value !== "")),
      };
      return api.recipes.create({ ...request, ...how }, o);
    }),
  };
}

/** The actions on a service that a recipe has made. */
export const serviceActions = (name: string): Action[] =>
  only(
    may(Role.OPERATOR, name) && {
      words: s.action.test,
      name,
      note: t.action.notes.switch,
      ...planned((api, _, o, { dryRun }) => api.recipes.test({ group: name, dryRun }, o)),
    },
    may(Role.ADMINISTRATOR) && {
      words: s.action.delete,
      name,
      dangerous: true,
      fields: () => [{ key: "erase", label: s.eraseData, tick: true }],
      ...planned((api, v, o, how) => api.recipes.delete({ name, erase: v("erase") !== "", ...how }, o)),
    },
  );
