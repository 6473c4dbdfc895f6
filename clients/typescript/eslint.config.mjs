import { defineConfig } from "eslint/config";
import tseslint from "typescript-eslint";

/** The directories in src. Each may import only those before it. ARCHITECTURE.md says what they do. */
const PARTS = ["values", "transport", "call", "keeper", "locks", "tasks"];

/** Lets the files import no directory or top-level file of src but the parts up to `last`. `src` is the way there. */
function importsUpTo(last, files, src) {
	const allowed = PARTS.slice(0, PARTS.indexOf(last) + 1);
	const regex = `^${RegExp.escape(src)}(?!(${allowed.join("|")})/)`;
	const message = `This part may import only ${allowed.join(", ")}.`;
	return { files: [files], rules: { "no-restricted-imports": ["error", { patterns: [{ regex, message }] }] } };
}

export default defineConfig(
	{ ignores: ["dist", "build", "src/node/*-source.ts"] },
	{
		files: ["**/*.ts"],
		extends: [tseslint.configs.strictTypeChecked, tseslint.configs.stylisticTypeChecked],
		languageOptions: { parserOptions: { projectService: true } },
		rules: {
			"@typescript-eslint/explicit-module-boundary-types": "error",
			"@typescript-eslint/no-confusing-void-expression": ["error", { ignoreArrowShorthand: true, ignoreVoidOperator: true }],
			"@typescript-eslint/no-floating-promises": [
				"error",
				{ allowForKnownSafeCalls: [{ from: "package", package: "node:test", name: ["describe", "it"] }] },
			],
			// JavaScript callers may pass values of any type.
			"@typescript-eslint/no-unnecessary-type-conversion": "off",
			// An empty environment variable counts as unset.
			"@typescript-eslint/prefer-nullish-coalescing": ["error", { ignorePrimitives: { string: true } }],
			"@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
		},
	},
	PARTS.map((part) => importsUpTo(part, `src/${part}/*.ts`, "../")),
	importsUpTo("transport", "src/{browser,node}/*.ts", "../"),
	importsUpTo("transport", "src/node/transport/*.ts", "../../"),
	importsUpTo("keeper", "src/node/keeper/*.ts", "../../"),
	{ files: ["**/*.mjs"], extends: [tseslint.configs.strict, tseslint.configs.stylistic] },
);
