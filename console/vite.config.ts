import { defineConfig } from "vite";

export default defineConfig({
  logLevel: "warn",
  build: {
    outDir: "../internal/node/console/dist",
    emptyOutDir: true,
    // The content policy allows no data: addresses.
    assetsInlineLimit: 0,
    modulePreload: false,
    license: { fileName: "assets/licenses.txt" },
    // One script, but for the viewers of guests: the node that has served the page may be gone when a part is wanted.
    chunkSizeWarningLimit: 1000,
  },
});
