// Who may do what.
import { addUser, userActions } from "../actions/users";
import type { User } from "../gen/objects_pb";
import { Answer, Card, Heading, Quiet, Sentences, Table } from "../parts/basics";
import { Actions } from "../parts/buttons";
import { useFollowing } from "../query";
import { t } from "../text";

const u = t.users;

/** A change of users does not change the status. */
const everyMs = 5000;

const row = (user: User) => [
  <b key="">{user.name}</b>,
  u.roles[user.role],
  Object.entries(user.groups)
    .map(([group, role]) => `${group}: ${u.roles[role]}`)
    .toSorted()
    .join(", "),
  <Actions key="" small of={userActions(user)} />,
];

export function Users() {
  const all = useFollowing("", (api, o) => api.users.list({}, o), everyMs);
  const head = [t.column.name, u.inCluster, u.ofGroups, t.action.actions];
  return (
    <>
      <Heading title={u.title} tools={all.data && <Actions of={[addUser()]} />} />
      <Card title={u.title}>
        <Answer of={all}>
          {({ users }) =>
            users.length > 0 ? <Table label={u.title} head={head} rows={users.map(row)} /> : <Quiet>{u.none}</Quiet>
          }
        </Answer>
      </Card>
      <Card title={u.rolesTitle}>
        <Sentences of={u.meanings} />
      </Card>
    </>
  );
}
