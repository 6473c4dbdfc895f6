// Builds the client and runs its tests.
//
// Usage: node test/run.mjs [FILE...] [--test-name-pattern=REGEXP] [--lines]
//
// FILE is the start of a test file's name, such as "wire", or its path. With --lines, it prints one
// JSON line per test, for the Go test in test/clients/typescript.
import { spawnSync } from "node:child_process";
import { readdirSync, rmSync } from "node:fs";
import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

const { values: options, positionals: names } = parseArgs({
	allowPositionals: true,
	options: {
		lines: { type: "boolean" },
		"test-name-pattern": { type: "string", multiple: true, default: [] },
	},
});

/** Runs Node.js, and exits if that fails. */
function run(...argv) {
	const { status } = spawnSync(process.execPath, argv, { stdio: "inherit" });
	if (status !== 0) process.exit(status ?? 1);
}

/** Returns the compiled paths of the test files whose names start with `prefix`. */
function testFiles(prefix) {
	const sources = readdirSync("test").filter((file) => file.startsWith(prefix) && file.endsWith(".test.ts"));
	if (sources.length === 0) {
		console.error(`No test file starts with "${prefix}". To select a test by its name, use --test-name-pattern.`);
		process.exit(1);
	}
	return sources.map((file) => `build/test/${basename(file, ".ts")}.js`);
}

process.chdir(fileURLToPath(new URL("..", import.meta.url)));
const files = names.length === 0 ? testFiles("") : names.flatMap((name) => testFiles(basename(name)));

rmSync("build", { recursive: true, force: true });
run("build.mjs");
run("node_modules/tsc/bin/tsc", "--project", "test/tsconfig.json");

run(
	"--enable-source-maps",
	"--import=./test/watchdog.mjs",
	"--test",
	"--test-concurrency=4", // the tests spend most of their time waiting, so they can share a few cores
	`--test-reporter=${options.lines ? "./test/lines.mjs" : "spec"}`,
	"--test-reporter-destination=stdout",
	"--test-reporter=./test/require-a-test.mjs",
	"--test-reporter-destination=stderr",
	...options["test-name-pattern"].map((pattern) => `--test-name-pattern=${pattern}`),
	...files,
);
