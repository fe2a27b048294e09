// The ways to sign in.
import { useEffect, useState } from "preact/hooks";
import icon from "../icon.svg";
import { Notice, Quiet } from "../parts/basics";
import { signIn, type Ways, ways } from "../session";
import { t } from "../text";

export function SignIn(props: { problem: string }) {
  const [problem, setProblem] = useState<string | undefined>(props.problem);
  const [offered, setOffered] = useState<Ways>({});
  useEffect(() => void ways().then(setOffered), []);

  function submit(e: SubmitEvent) {
    e.preventDefault();
    const form = new FormData(e.target as HTMLFormElement);
    setProblem(undefined);
    void signIn({ user: String(form.get("user")).trim(), password: String(form.get("password")) }).then(setProblem);
  }

  return (
    <main class="sign-in">
      <form class="card" onSubmit={submit}>
        <p class="brand">
          <img src={icon} alt="" />
          {t.product}
        </p>
        <h1>{t.signIn.title}</h1>
        <div role="alert" class="outcome">
          {problem && Object.hasOwn(t.signIn.problems, problem) && (
            <Notice tone="warn">{t.signIn.problems[problem]}</Notice>
          )}
        </div>
        {offered.certificate && (
          <button type="button" class="primary" onClick={() => signIn({ certificate: true }).then(setProblem)}>
            {t.signIn.certificate(offered.certificate)}
          </button>
        )}
        <label class="field tall">
          <span>{t.signIn.user}</span>
          <input name="user" autocomplete="username" autocapitalize="off" required />
        </label>
        <label class="field tall">
          <span>{t.signIn.password}</span>
          <input name="password" type="password" autocomplete="current-password" required />
        </label>
        <button class={offered.certificate ? "" : "primary"}>{t.signIn.submit}</button>
        {offered.openid && (
          <a class="button" href="/console/openid">
            {t.signIn.openid}
          </a>
        )}
        <Quiet>
          {t.signIn.hint} <code>{t.signIn.command}</code>
        </Quiet>
      </form>
    </main>
  );
}
