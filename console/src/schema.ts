// What the JSON Schema of the documents allows at a place in their YAML. It follows the indentation, so it works
// while a text is half written. It does not look into {braces}.

export interface Schema {
  $ref?: string;
  definitions?: Record<string, Schema>;
  description?: string;
  default?: unknown;
  type?: string | string[];
  enum?: unknown[];
  examples?: unknown[];
  const?: unknown;
  properties?: Record<string, Schema>;
  additionalProperties?: Schema | boolean;
  items?: Schema;
  allOf?: Schema[];
  anyOf?: Schema[];
  if?: Schema;
  then?: Schema;
}

export interface Suggestion {
  word: string;
  description: string;
  /** It takes the place of what has been typed of the word. */
  insert: string;
}

export interface Help {
  /** The keys that lead to the place. */
  path: string[];
  description: string;
  typed: string;
  suggestions: Suggestion[];
}

interface Line {
  /** The column of its key. */
  indent: number;
  /** It begins an item of a list. */
  item: boolean;
  key: string;
  /** Undefined: the key has no colon yet. */
  value?: string;
}

function lineOf(text: string): Line | undefined {
  const [, lead = "", key, value] = /^( *(?:- +)*)([\w./-]*)(?:: *(.*))?$/.exec(text) ?? [];
  return key === undefined ? undefined : { indent: lead.length, item: lead.includes("-"), key, value };
}

type Mapping = Map<string, string>;

/** The other keys and values of the mapping that has a line, and the line whose key leads to it. */
function around(lines: (Line | undefined)[], at: number): { mapping: Mapping; parent: number } {
  const indent = lines[at]?.indent ?? 0;
  const mapping: Mapping = new Map();
  const note = (line: Line) => mapping.set(line.key, (line.value ?? "").replace(/ +#.*|["']/g, "").trim());
  for (const line of lines.slice(at + 1)) {
    if (!line?.key || line.indent > indent) continue;
    if (line.indent < indent || line.item) break;
    note(line);
  }
  let inside = !lines[at]?.item;
  for (let i = at - 1; i >= 0; i--) {
    const line = lines[i];
    if (!line?.key || line.indent > indent) continue;
    if (line.indent < indent) return { mapping, parent: i };
    if (inside) note(line);
    inside &&= !line.item;
  }
  return { mapping, parent: -1 };
}

/** All schemas that hold for a mapping, or for the items of a list. */
function flatten(root: Schema, schema: Schema | undefined, mapping: Mapping): Schema[] {
  if (!schema) return [];
  const holds = Object.entries(schema.if?.properties ?? {}).every(([key, { const: c }]) => mapping.get(key) === c);
  const referred = schema.$ref ? root.definitions?.[schema.$ref.replace("#/definitions/", "")] : undefined;
  const more = [
    referred,
    schema.items,
    holds ? schema.then : undefined,
    ...(schema.allOf ?? []),
    ...(schema.anyOf ?? []),
  ];
  return [schema, ...more.flatMap((one) => flatten(root, one, mapping))];
}

function childrenOf(schemas: Schema[], key: string): Schema[] {
  return schemas.flatMap((s) => {
    const child = s.properties && Object.hasOwn(s.properties, key) ? s.properties[key] : s.additionalProperties;
    return typeof child === "object" ? [child] : [];
  });
}

/** The schemas of the mapping that has a line, and the keys that lead there. */
function descend(root: Schema, lines: (Line | undefined)[], at: number): { schemas: Schema[]; path: string[] } {
  const { mapping, parent } = around(lines, at);
  const key = lines[parent]?.key;
  if (key === undefined) return { schemas: flatten(root, root, mapping), path: [] };
  const above = descend(root, lines, parent);
  return {
    schemas: childrenOf(above.schemas, key).flatMap((s) => flatten(root, s, mapping)),
    path: [...above.path, key],
  };
}

function describe(schemas: Schema[]): string {
  const given = schemas.find((s) => s.default !== undefined)?.default;
  const text = schemas.find((s) => s.description)?.description ?? "";
  return given === undefined ? text : `${text} Default: ${String(given)}.`;
}

export function helpAt(root: Schema, text: string, caret: number): Help | undefined {
  const above = (
    text
      .slice(0, caret)
      .split(/^---.*\n/m)
      .at(-1) ?? ""
  ).split("\n");
  const below = (text.slice(caret).split(/^---/m)[0] ?? "").split("\n").slice(1);
  const lines = [...above, ...below].map(lineOf);
  const at = above.length - 1;
  const line = lines[at];
  if (!line) return undefined;
  const { schemas, path } = descend(root, lines, at);
  const of = (key: string) => childrenOf(schemas, key).flatMap((s) => flatten(root, s, new Map()));
  const begins = (typed: string) => (word: string) => word.toLowerCase().startsWith(typed.toLowerCase());
  if (line.value === undefined) {
    const { mapping } = around(lines, at);
    const keys = [...new Set(schemas.flatMap((s) => Object.keys(s.properties ?? {})))];
    const suggestions = keys
      .filter((key) => !mapping.has(key) && begins(line.key)(key))
      .map((word) => ({ word, description: describe(of(word)), insert: `${word}: ` }));
    return { path, description: "", typed: line.key, suggestions };
  }
  const words = of(line.key).flatMap((s) => s.enum ?? s.examples ?? (s.type === "boolean" ? [true, false] : []));
  const space = above.at(-1)?.endsWith(":") ? " " : "";
  const suggestions = [...new Set(words.map(String))]
    .filter(begins(line.value))
    .map((word) => ({ word, description: "", insert: space + word }));
  return { path: [...path, line.key], description: describe(of(line.key)), typed: line.value, suggestions };
}
