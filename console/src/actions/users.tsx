// Users, their roles and their passwords.
import { create } from "@bufbuild/protobuf";
import { Role, type User, UserSchema } from "../gen/objects_pb";
import { Notice } from "../parts/basics";
import { t } from "../text";
import { type Action, ended, type Field, flags, list, type Values } from "./action";

const u = t.users;

/** The roles that a user can have of single groups, with the keys and labels of their fields. */
const groupRoles = [
  [Role.GUEST, "guest", u.guestOf],
  [Role.OPERATOR, "operator", u.operatorOf],
  [Role.ADMINISTRATOR, "administrator", u.administratorOf],
] as const;

const groupsWith = (user: User, role: Role) =>
  Object.keys(user.groups)
    .filter((group) => user.groups[group] === role)
    .toSorted();

const roleFields = (user: User): Field[] => [
  {
    key: "role",
    label: u.inCluster,
    options: u.roles.map((word, role) => [String(role), word]),
    initial: String(user.role),
    optional: true,
  },
  ...groupRoles.map(([role, key, label]) => {
    const initial = groupsWith(user, role).join(" ");
    return { key, label, hint: u.groupsHint, initial, optional: true, rare: role === Role.GUEST && !initial };
  }),
];

/** A group that is named twice gets the higher role. */
function userOf(name: string, v: Values): User {
  const pairs = groupRoles.flatMap(([role, key]) => list(v(key)).map((group) => [group, role] as const));
  return create(UserSchema, { name, role: Number(v("role")), groups: Object.fromEntries(pairs) });
}

/** One command gives one role. So there is none for a user with several. */
function commandOf(user: User): string[] | undefined {
  const roles = new Set([user.role, ...Object.values(user.groups)].filter(Boolean));
  const groups = Object.keys(user.groups);
  const word = groupRoles.find(([role]) => roles.has(role))?.[1];
  if (roles.size !== 1 || (user.role && groups.length > 0)) return undefined;
  return ["user", "add", user.name, `--role=${word}`, ...flags("group", groups), "--only"];
}

const setting = (nameOf: (v: Values) => string): Pick<Action, "command" | "run"> => ({
  command: (v) => commandOf(userOf(nameOf(v), v)),
  async run(api, v, o) {
    const { warning } = await api.users.set({ user: userOf(nameOf(v), v) }, o);
    return ended({ state: "done", view: warning && <Notice tone="warn">{warning}</Notice> });
  },
});

export const addUser = (): Action => ({
  words: u.action.add,
  name: "",
  note: u.notes.add,
  fields: () => [{ key: "name", label: t.column.name }, ...roleFields(create(UserSchema, { role: Role.GUEST }))],
  // The call would replace the roles of a user who exists.
  async preview(api, v, o) {
    const exists = (await api.users.list({}, o)).users.some((user) => user.name === v("name"));
    return { view: exists && <Notice tone="bad">{u.exists(v("name"))}</Notice>, refused: exists };
  },
  ...setting((v) => v("name")),
});

export const userActions = (user: User): Action[] => {
  const { name } = user;
  return [
    { words: u.action.roles, name, note: u.notes.roles, fields: () => roleFields(user), ...setting(() => name) },
    {
      words: u.action.password,
      name,
      note: u.notes.password,
      fields: () => [{ key: "password", label: t.signIn.password, hint: u.passwordHint, secret: true }],
      command: () => ["user", "password", name],
      run: (api, v, o) => api.signIn.setPassword({ name, password: v("password") }, o).then(() => ended()),
    },
    {
      words: u.action.delete,
      name,
      note: u.notes.delete,
      dangerous: true,
      command: () => ["user", "delete", name],
      run: (api, _, o) => api.users.delete({ name }, o).then(() => ended()),
    },
  ];
};
