// Whole services by recipes: create, test and delete. The node makes the plan, and carries it out.
import type { CallOptions } from "@connectrpc/connect";
import type { Api } from "../api";
import { bytes } from "../format";
import { Role } from "../gen/objects_pb";
import * as pb from "../gen/recipes_pb";
import { Run_State } from "../gen/runs_pb";
import { may } from "../live";
import { Gauge, Notice, Output, Quiet } from "../parts/basics";
import { Steps } from "../parts/reports";
import { stepState } from "../states";
import { t } from "../text";
import { type Action, choices, type Field, list, only, type Progress, type Values } from "./action";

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

/** A recipe's steps have states of their own. */
const stepStates: Record<number, Run_State> = {
  [StepState.RUNNING]: Run_State.RUNNING,
  [StepState.DONE]: Run_State.DONE,
  [StepState.FAILED]: Run_State.FAILED,
};

const stepOf = (step: pb.ServiceStep) => ({
  title: step.title,
  state: stepState(stepStates[step.state] ?? Run_State.PLANNED),
  detail: step.state === StepState.RUNNING && (
    <>
      {step.progress && <Quiet>{step.progress}</Quiet>}
      {step.total > 0 && (
        <Gauge label={s.copied} value={step.done} of={step.total}>
          {t.node.of(bytes(step.done), bytes(step.total))}
        </Gauge>
      )}
    </>
  ),
});

async function progressOf(id: string, api: Api, o: CallOptions): Promise<Progress> {
  const { run } = await api.recipes.getRun({ id }, o);
  if (!run) return { state: "failed" };
  const view = (
    <>
      <Output text={run.client} />
      <Steps of={run.steps.map(stepOf)} />
    </>
  );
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

export const parameterField = (p: pb.RecipeParameter): Field => ({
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
    mirrored && { key: "size", label: t.column.size, example: "100G", optional },
    mirrored && { key: "disks", label: t.column.disks, hint: s.field.fromPool, disks: {}, optional },
    { key: "nodes", label: t.map.nodes, example: "n1 n2", optional, rare },
    [FILES, LOCAL].includes(r.storage) && { key: "dir", label: s.dir, example: "/srv/NAME", optional, rare },
    r.from !== "" && { key: "from", label: s.from, hint: r.from, optional, rare },
    ...r.parameters.map(parameterField),
    mirrored && { key: "erase", label: s.erase, tick: true, rare },
  ];
  return all.filter((field) => !!field);
}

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

/** Kept data belong to no service any more. */
export const eraseKept = (name: string): Action => ({
  words: s.action.eraseKept,
  name,
  dangerous: true,
  ...planned((api, _, o, how) => api.recipes.delete({ name, erase: true, ...how }, o)),
});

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
