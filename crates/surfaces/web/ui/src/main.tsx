import { QueryClientProvider } from "@tanstack/react-query";
import { createRoot } from "react-dom/client";
import { queryClient } from "./api/queries";
import { App } from "./shell/App";
import { redeemLink } from "./shell/SignIn";
import { fromClientLink } from "./shell/url";
import "./styles/base.css";
import "./styles/components.css";
import "./styles/pages.css";

async function start(): Promise<void> {
  const linkError = await redeemLink();
  const path = fromClientLink(location);
  if (path) history.replaceState(null, "", path);
  createRoot(document.getElementById("root") as HTMLElement).render(
    <QueryClientProvider client={queryClient}>
      <App linkError={linkError} />
    </QueryClientProvider>,
  );
}

// A link that differs only in its fragment does not load the page again.
window.addEventListener("hashchange", () => {
  if (location.hash.startsWith("#ticket=") || fromClientLink(location)) location.reload();
});
void start();
