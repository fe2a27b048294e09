// The buttons that open the dialog of an action.
import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Action } from "../actions/action";
import { hasQuorum, live } from "../live";
import { t } from "../text";

/** Opens the dialog of an action. */
export const Begin = createContext<(action?: Action) => void>(() => {});

/** before is called when one of the dialogs opens. */
export function Actions({ of, small, before }: { of: Action[]; small?: boolean; before?: () => void }) {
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
          onClick={() => {
            before?.();
            begin(action);
          }}
        >
          {action.words[0]}
        </button>
      ))}
    </div>
  );
}
