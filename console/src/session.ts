// Signing in and out. The session is a token, since a cookie would not go along to the other nodes.

const tokenKey = "session";
const problemKey = "problem";

export const token = () => localStorage.getItem(tokenKey);

type Credentials = { ticket: string } | { user: string; password: string } | { certificate: true };

/** Resolves to the problem, if there is one. Else the page loads again, with a policy that knows the other nodes. */
export async function signIn(credentials: Credentials): Promise<string | undefined> {
  try {
    const answer = await fetch("/console/sign-in", { method: "POST", body: JSON.stringify(credentials) });
    const result = (await answer.json()) as { token?: string; problem?: string };
    if (!result.token) return result.problem;
    localStorage.setItem(tokenKey, result.token);
    location.reload();
    return undefined;
  } catch {
    return "unreachable";
  }
}

/** Forgets the session, and shows the sign-in without asking a node that may be gone. */
export function forget(problem = "") {
  localStorage.removeItem(tokenKey);
  dispatchEvent(new CustomEvent(problemKey, { detail: problem }));
}

/** Calls ended when this tab or another one has lost the session. */
export function whenEnded(ended: (problem: string) => void) {
  addEventListener(problemKey, (e) => ended((e as CustomEvent<string>).detail));
  addEventListener("storage", () => token() || ended(""));
}

export async function signOut(node: string) {
  const everywhere = await fetch(`${node}/console/sign-out`, {
    method: "POST",
    headers: { Authorization: `Bearer ${token()}` },
    signal: AbortSignal.timeout(5000),
  })
    .then(async (answer) => ((await answer.json()) as { everywhere?: boolean }).everywhere)
    .catch(() => false);
  forget(everywhere ? "" : "local");
}

export interface Ways {
  openid?: boolean;
  certificate?: string;
}

export const ways = () =>
  fetch("/console/ways")
    .then((answer) => answer.json() as Promise<Ways>)
    .catch((): Ways => ({}));
