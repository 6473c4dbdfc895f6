// Tests the timeout that test/run.mjs gives each test.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";

import { TIMEOUT } from "./server.js";

// The client listens for SIGTERM while it holds a lock, so that signal would not end this test.
const SPINNING_TEST = `
const { it } = require("node:test");
process.on("SIGTERM", () => {});
it("spins", function spin() { for (;;); });
`;

it("a test that spins fails by a timeout", (t) => {
	const directory = mkdtempSync(join(tmpdir(), "doubledutch-watchdog"));
	t.after(() => rmSync(directory, { recursive: true }));
	const file = join(directory, "spinning.test.js");
	writeFileSync(file, SPINNING_TEST);

	const flags = [...process.execArgv, "--test", "--test-reporter=./test/lines.mjs"];
	const { stdout } = spawnSync(process.execPath, [...flags, file], {
		env: { ...process.env, NODE_TEST_CONTEXT: undefined, TEST_TIMEOUT_MS: "1000" },
		encoding: "utf8",
		timeout: TIMEOUT,
	});

	assert.match(stdout, /"outcome":"failed".*has not finished after 1 s/);
});
