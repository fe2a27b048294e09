// The actions on a service's backups. The node that reads the repository carries them out.
import { timestampMs } from "@bufbuild/protobuf/wkt";
import { onNode } from "../api";
import { dated } from "../format";
import type { BackupInfo } from "../gen/backups_pb";
import type { Run } from "../gen/runs_pb";
import * as pb from "../gen/servicebackups_pb";
import type { Service } from "../gen/serviceruns_pb";
import { t } from "../text";
import { type Action, ended, type Field, flag, flags, list } from "./action";
import { pack, planned } from "./planned";

const b = t.backups;

export const shortID = (backup: BackupInfo) => backup.id.slice(0, 8);

export const takenAt = (backup: BackupInfo) => (backup.taken ? dated(timestampMs(backup.taken)) : t.state.unknown);

export const backUp = (name: string, node: string, drill = false) =>
  planned({
    words: drill ? b.action.drill : b.action.run,
    name,
    node: () => node,
    request: () => pack(pb.RunBackupRequestSchema, { name, drill }),
    command: () => ["backup", drill ? "drill" : "run", name],
  });

export function restoreBackup(doc: Service, schedule: pb.ServiceBackups, node: string, backup: BackupInfo): Action {
  const { name } = doc;
  const address: Field = { key: "address", label: b.field.address, hint: b.field.addressHint };
  const isBucket = schedule.repository.startsWith("s3://");
  const action = planned({
    words: b.action.restore,
    name,
    note: b.restoreNote(name, takenAt(backup)),
    node: () => node,
    fields: () => [
      { key: "copy", label: b.field.name, initial: `${name.slice(0, 23)}-restored` },
      ...(doc.address ? [address] : []),
      { key: "nodes", label: t.map.nodes, initial: doc.nodes.join(" "), rare: true },
    ],
    request: (v) =>
      pack(pb.RestoreBackupRequestSchema, {
        name,
        backup: backup.id,
        newName: v("copy"),
        address: v("address"),
        nodes: list(v("nodes")),
      }),
    command: (v) => [
      ...["backup", "restore", schedule.repository, shortID(backup), "--service"],
      ...flag("name", v("copy")),
      ...flag("address", v("address")),
      ...flags("node", list(v("nodes"))),
      ...flag("key-file", schedule.keyFile),
      ...flag("credentials-file", isBucket ? schedule.credentialsFile : ""),
    ],
  });
  // Its plan reads the repository, and examines each node.
  return { ...action, previewEveryMs: 60_000 };
}

/** For work whose dialog has been closed. */
export const cancelWork = ({ id, title, node }: Run): Action => ({
  words: b.action.cancel,
  name: title,
  note: t.action.cancels.command,
  command: () => ["operation", "cancel", id],
  async run(api, _, o) {
    await api.runs.cancel({ id }, onNode(node, o));
    return ended();
  },
});
