// What the dialog needs to know of an action: its fields, preview, command, call and progress.
import type { CallOptions } from "@connectrpc/connect";
import type { ComponentChildren } from "preact";
import type { Api } from "../api";

/** What a person has entered, by the key of the field. A box that is ticked has "yes". */
export type Values = (key: string) => string;

/** Without a node, the value is a list of NODE:PATH. With one, it is one path on that node. */
export interface DiskChoice {
  node?: string;
  /** Only disks of these nodes. */
  nodes?: string[];
  /** Unset: this one. */
  site?: string;
}

export interface Field {
  key: string;
  label: string;
  /** Values and their texts. The first is chosen at first. */
  options?: (readonly [value: string, text: string])[];
  /** A box to tick. */
  tick?: boolean;
  /** It is neither shown nor trimmed. */
  secret?: boolean;
  /** A list offers the unused disks. */
  disks?: DiskChoice;
  initial?: string;
  example?: string;
  /** It stands under the field. */
  hint?: string;
  optional?: boolean;
  /** Few need it, so it is folded away, and the preview stays in sight. */
  rare?: boolean;
}

export interface Preview {
  view: ComponentChildren;
  /** The action would be refused. */
  refused?: boolean;
  /** What it destroys or stops. A person agrees by typing the action's name. */
  questions?: string[];
  /** The node's words for the command, where it has them. */
  command?: string;
  /** Stands for the plan that the view shows. */
  consent?: string;
}

export interface Progress {
  state: "running" | "done" | "cancelled" | "failed";
  text?: string;
  view?: ComponentChildren;
  /** How far it is, from 0 to 1. */
  part?: number;
  cancel?: (api: Api, o: CallOptions) => Promise<unknown>;
  /** What a cancel can take back, and what not. */
  cancelNote?: string;
}

/** An action that has begun. */
export interface Run {
  /** Asked again and again, until it has ended. */
  follow: (api: Api, o: CallOptions) => Promise<Progress>;
  undo?: () => Action | Promise<Action>;
}

export interface Action {
  words: readonly [label: string, title: (name: string) => string];
  name: string;
  note?: string;
  /** The name must be typed. */
  dangerous?: boolean;
  /** It needs no quorum. */
  local?: boolean;
  /** Later fields may depend on the values of earlier ones. */
  fields?: (v: Values) => Field[];
  /** Without it the note is the preview. */
  preview?: (api: Api, v: Values, o: CallOptions) => Promise<Preview>;
  /** Set: the preview is repeated at this interval, and not after each change of the cluster. */
  previewEveryMs?: number;
  /** It may be sent although its preview has failed. */
  urgent?: boolean;
  /** What follows "holdfast" in a shell, and the node of that shell where it matters. */
  command?: (v: Values) => string[] | undefined;
  node?: (v: Values) => string;
  /** The value "reason" is what the event records. */
  run: (api: Api, v: Values, o: CallOptions, agreed: string[], consent?: string) => Promise<Run>;
}

export const choices = (values: string[]) => values.map((value) => [value, value] as const);

/** A flag with its value, or nothing without one. */
export const flag = (name: string, value: string) => (value ? [`--${name}=${value}`] : []);

/** The same for each of several values. */
export const flags = (name: string, values: string[]) => values.flatMap((value) => flag(name, value));

/** The words of a field that takes several. */
export const list = (text: string) => text.split(/[\s,]+/).filter(Boolean);

export const only = (...all: (Action | false | undefined)[]) => all.filter((action) => !!action);

/** A run that has ended with its call. */
export const ended = (progress: Progress = { state: "done" }): Run => ({ follow: async () => progress });

/** The line for a shell. What a person has typed stays one word. */
export function commandLine(words: string[], node = ""): string {
  const quote = (word: string) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`);
  return `${node && `${node}# `}holdfast ${words.map(quote).join(" ")}`;
}
