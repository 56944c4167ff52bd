// The packages are found through NODE_PATH, which `cargo xtask lint` sets.
const js = require("@eslint/js");
const globals = require("globals");

// These files are older than the linter, and are not checked.
const unchecked = [
  "crates/web/page/action.js",
  "crates/web/page/api.js",
  "crates/web/page/buckets.js",
  "crates/web/page/console.js",
  "crates/web/page/dom.js",
  "crates/web/page/ids.js",
  "crates/web/page/keys.js",
  "crates/web/page/locks.js",
  "crates/web/page/login.js",
  "crates/web/page/main.js",
  "crates/web/page/overview.js",
  "crates/web/page/slow.js",
  "crates/web/page/tree.js",
  "crates/web/page/users.js",
  "crates/web/page/value.js",
  "crates/web/page/view.js",
  "e2e/jobs/bullmq.js",
  "e2e/node/numbers.js",
  "e2e/sessions/express_app.js",
  "services/balance/page/services.js",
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
