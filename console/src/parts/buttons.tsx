// The buttons that open the dialog of an action.
import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Action } from "../actions/action";
import { hasQuorum, live } from "../live";
import { t } from "../text";

/** Opens the dialog of an action. */
export const Begin = createContext<(action?: Action) => void>(() => {});

export function Actions({ of, small }: { of: Action[]; small?: boolean }) {
  const begin = useContext(Begin);
  if (of.length === 0) return null;
  return (
    <div class={small ? "row small" : "row"} role="group" aria-label={t.action.actions}>
      {of.map((action) => (
        <button
          key={action.words[0]}
          type="button"
          class={action.dangerous ? "danger" : ""}
          disabled={!live.connected || !(action.local || hasQuorum())}
          onClick={() => begin(action)}
        >
          {action.words[0]}
        </button>
      ))}
    </div>
  );
}
