// Lints the console (internal/console/assets) and these tests. Run it from the repository root.
import js from "@eslint/js";
import globals from "globals";

export default [
	{ ignores: ["**/node_modules/"] },
	js.configs.recommended,
	{ languageOptions: { globals: globals.browser }, rules: { eqeqeq: "error", "no-unused-vars": "error", "prefer-const": "error" } },
	{ files: ["test/**"], languageOptions: { globals: globals.node } },
];
