// The token is in localStorage, not in a cookie: no other site can make the browser send it, and other ports of this
// host, such as a forwarded notebook, cannot read it.

import { useSyncExternalStore } from "react";

const KEY = "muster.token";

export function token(): string | null {
  return localStorage.getItem(KEY);
}

export function setToken(value: string | null): void {
  if (value) localStorage.setItem(KEY, value);
  else localStorage.removeItem(KEY);
  window.dispatchEvent(new Event("storage"));
}

function subscribe(changed: () => void): () => void {
  window.addEventListener("storage", changed);
  return () => window.removeEventListener("storage", changed);
}

export function useToken(): string | null {
  return useSyncExternalStore(subscribe, token);
}
