// Where the disk groups are. Each node knows only those that it serves or sees.
import type { CallOptions } from "@connectrpc/connect";
import type { Api } from "../api";
import type { DiskGroupInfo } from "../gen/volumes_pb";
import { live } from "../live";
import { askAll } from "../query";

/** The disk groups that any node serves, and those that the answering node sees lying there. */
export async function survey(api: Api, o: CallOptions) {
  const { answers, gaps } = await askAll(o, (there, node) =>
    Promise.all([
      api.diskGroups.list({ imported: node !== live.status?.source?.node }, there),
      api.tasks.list({}, there),
    ]),
  );
  const all = answers.flatMap(({ node, answer: [{ groups }] }) => groups.map((info) => ({ node, info })));
  const served = new Set(all.filter(({ info }) => info.imported).map(({ info }) => info.id));
  return {
    groups: all
      .filter(({ info }) => info.imported || !served.has(info.id))
      .toSorted((a, b) => (a.info.name < b.info.name ? -1 : 1)),
    tasks: answers.flatMap(({ node, answer: [, { tasks }] }) => tasks.map((task) => ({ node, task }))),
    gaps,
  };
}

/** The name of its page under Storage. */
export const pageOf = (info: DiskGroupInfo, node: string) => (info.shared ? info.name : `${info.name}@${node}`);
