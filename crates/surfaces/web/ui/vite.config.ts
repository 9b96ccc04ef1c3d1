import { defineConfig } from "vite";

// `npm run dev` forwards API calls to the node that `muster env` names.
const target = process.env.MLFLOW_TRACKING_URI ?? "http://127.0.0.1:7717";

export default defineConfig({
  build: {
    // The content security policy allows no inline scripts or styles.
    assetsInlineLimit: 0,
    chunkSizeWarningLimit: 1500,
    reportCompressedSize: false,
    // The libraries' "use client" matters only with server components.
    rolldownOptions: { checks: { moduleLevelDirective: false } },
  },
  server: { proxy: { "/api": { target, changeOrigin: true, secure: false, headers: { Origin: target } } } },
});
