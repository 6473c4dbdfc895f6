// Builds the client and runs its tests: all of them, or the files named in the arguments.
//
// With --lines, it prints one JSON line per test, for the Go test in test/clients/typescript.
import { spawnSync } from "node:child_process";
import { readdirSync, rmSync } from "node:fs";
import { fileURLToPath } from "node:url";

process.chdir(fileURLToPath(new URL("..", import.meta.url)));
const run = (...argv) => spawnSync(process.execPath, argv, { stdio: "inherit" }).status ?? 1;

rmSync("build", { recursive: true, force: true });
if (run("build.mjs") !== 0 || run("node_modules/tsc/bin/tsc", "--project", "test/tsconfig.json") !== 0) process.exit(1);

const names = process.argv.slice(2).filter((argument) => !argument.startsWith("--"));
const files = readdirSync("build/test")
	.filter((file) => file.endsWith(".test.js") && (names.length === 0 || names.some((name) => file.startsWith(name))))
	.map((file) => `build/test/${file}`);
const reporter = process.argv.includes("--lines") ? ["--test-reporter=./test/lines.mjs", "--test-reporter-destination=stdout"] : [];
// The tests spend most of their time waiting, so they can share a few cores.
process.exit(run("--test", "--test-concurrency=4", ...reporter, ...files));
