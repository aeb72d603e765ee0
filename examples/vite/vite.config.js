export default {
  esbuild: { jsx: "automatic" },
  // rowbell is linked from outside this folder, and must use this folder's React.
  resolve: { dedupe: ["react"] },
  server: { proxy: { "/events": process.env.GATEWAY_URL ?? "http://127.0.0.1:8080" } },
};
