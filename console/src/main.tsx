// Takes a ticket from the address, and shows the console or the sign-in.
import { render } from "preact";
import { App, applyTheme } from "./app";
import { live, run } from "./live";
import { GuestPage } from "./pages/guest";
import { SignIn } from "./pages/signin";
import { signIn, token, whenEnded } from "./session";
import "./style.css";

function showSignIn(problem: string) {
  live.line.abort();
  render(<SignIn key={problem} problem={problem} />, document.body);
}

/** What a node has put into the address. It is kept out of the browser's history. */
function handed(): URLSearchParams | undefined {
  if (!/^#(ticket|problem)=/.test(location.hash)) return undefined;
  const given = new URLSearchParams(location.hash.slice(1));
  history.replaceState(null, "", "/");
  return given;
}

async function start() {
  const given = handed();
  const ticket = given?.get("ticket");
  const problem = ticket ? await signIn({ ticket }) : (given?.get("problem") ?? "");
  if (problem === undefined) return;
  document.body.replaceChildren();
  // A used ticket does not end the session that it has begun.
  if (!token()) return showSignIn(problem);
  whenEnded(showSignIn);
  render(location.pathname === "/guest" ? <GuestPage /> : <App />, document.body);
  await run();
}

applyTheme();
addEventListener("hashchange", () => location.hash.startsWith("#ticket=") && location.reload());
void start();
