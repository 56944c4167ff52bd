// The packages are found through NODE_PATH, which `cargo xtask lint` sets.
const js = require("@eslint/js");
const globals = require("globals");

// These files are older than the linter, and are not checked.
const unchecked = [
  "crates/platform/web/page/action.js",
  "crates/platform/web/page/api.js",
  "crates/platform/web/page/buckets.js",
  "crates/platform/web/page/console.js",
  "crates/platform/web/page/dom.js",
  "crates/platform/web/page/ids.js",
  "crates/platform/web/page/keys.js",
  "crates/platform/web/page/locks.js",
  "crates/platform/web/page/login.js",
  "crates/platform/web/page/main.js",
  "crates/platform/web/page/overview.js",
  "crates/platform/web/page/slow.js",
  "crates/platform/web/page/tree.js",
  "crates/platform/web/page/users.js",
  "crates/platform/web/page/value.js",
  "crates/platform/web/page/view.js",
  "e2e/jobs/bullmq.js",
  "e2e/node/numbers.js",
  "e2e/sessions/express_app.js",
  "crates/programs/balance/page/services.js",
];

module.exports = [
  { ignores: ["target/", ...unchecked] },
  js.configs.recommended,
  { files: ["crates/**/*.js", "services/**/*.js"], languageOptions: { globals: globals.browser } },
  {
    files: ["e2e/**/*.js", "bench/**/*.js", "examples/**/*.js", "**/*.cjs"],
    languageOptions: { sourceType: "commonjs", globals: globals.node },
  },
];
