import { useMutation } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { api, body } from "../api/client";
import { queryClient } from "../api/queries";
import { setToken } from "../api/session";
import { ErrorNote } from "../components/states";
import logo from "./logo.svg";

/** Signs in with the ticket of a `muster ui` link, if the address has one. */
export async function redeemLink(): Promise<Error | undefined> {
  const ticket = /^#ticket=(\w+)$/.exec(location.hash)?.[1];
  if (!ticket) return undefined;
  history.replaceState(null, "", location.pathname + location.search);
  try {
    setToken((await body(api.POST("/api/v1/login", { body: { ticket } }))).token);
    return undefined;
  } catch (error) {
    return error as Error;
  }
}

export function SignIn({ linkError }: { linkError?: Error }): ReactNode {
  const signIn = useMutation({
    mutationFn: async (token: string) => {
      await api.GET("/api/v1/me", { headers: { Authorization: `Bearer ${token}` } });
      queryClient.clear();
      setToken(token);
    },
  });
  const error = signIn.error ?? linkError;
  return (
    <main className="sign-in">
      <form className="card" action={(form) => signIn.mutate(String(form.get("token")).trim())}>
        <img src={logo} alt="" width={40} height={40} />
        <h1>Sign in to muster</h1>
        <p>Run this command in a terminal. It opens a link that signs you in.</p>
        <pre className="code">muster ui</pre>
        <label>
          Or paste a user token
          <input name="token" type="password" required autoComplete="off" />
        </label>
        {error && <ErrorNote error={error} />}
        <button className="primary">Sign in</button>
      </form>
    </main>
  );
}
