// Disks come to the pool, and leave it.
import { Quiet } from "../parts/basics";
import { t } from "../text";
import { type Action, ended, flags, list, type Values } from "./action";

const passed = <Quiet>{t.pool.checked}</Quiet>;

/** The checks open the disks, so they are not repeated after each change of the cluster. */
const previewEveryMs = 60_000;

export function addToPool(): Action {
  const request = (v: Values) => ({ disks: list(v("disks")), erase: v("erase") ? list(v("disks")) : [] });
  return {
    words: t.pool.action.add,
    name: "",
    fields: () => [
      { key: "disks", label: t.column.disks, example: "n1:/dev/sdb n2:/dev/sdb", disks: {} },
      { key: "erase", label: t.service.erase, tick: true },
    ],
    previewEveryMs,
    async preview(api, v, o) {
      const { disks, erase } = request(v);
      await api.recipes.addToPool({ disks, erase, dryRun: true }, o);
      return { view: passed, questions: erase.length > 0 ? [t.pool.erases(erase)] : [] };
    },
    command: (v) => ["pool", "add", ...request(v).disks, ...flags("erase", request(v).erase)],
    run: (api, v, o) => api.recipes.addToPool(request(v), o).then(() => ended()),
  };
}

export const removeFromPool = (disk: string): Action => ({
  words: t.pool.action.remove,
  name: disk,
  previewEveryMs,
  preview: (api, _, o) => api.recipes.removeFromPool({ disks: [disk], dryRun: true }, o).then(() => ({ view: passed })),
  command: () => ["pool", "remove", disk],
  run: (api, _, o) => api.recipes.removeFromPool({ disks: [disk] }, o).then(() => ended()),
});
