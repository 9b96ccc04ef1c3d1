import { useSyncExternalStore } from "react";

type Theme = "light" | "dark";
const KEY = "muster.theme";
const system = matchMedia("(prefers-color-scheme: dark)");

function current(): Theme {
  return (localStorage.getItem(KEY) ?? (system.matches ? "dark" : "light")) as Theme;
}

function apply(): void {
  document.documentElement.dataset.theme = current();
  window.dispatchEvent(new Event("theme"));
}

system.addEventListener("change", apply);
apply();

export function toggleTheme(): void {
  localStorage.setItem(KEY, current() === "dark" ? "light" : "dark");
  apply();
}

function subscribe(changed: () => void): () => void {
  window.addEventListener("theme", changed);
  return () => window.removeEventListener("theme", changed);
}

export function useTheme(): Theme {
  return useSyncExternalStore(subscribe, current);
}
