// Installs the package from a tarball and from git, and uses it from each module system.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { devNull, tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after, before, describe, it } from "node:test";
import { promisify } from "node:util";

import { binary, needsServer, proxyVariables, Server } from "./server.js";

// The type declarations come from a newer compiler than some users have.
const olderCompiler = createRequire(import.meta.url).resolve("typescript/bin/tsc");

const ROOT = "../..";

const TAKE = `const dd = new Client();
dd.lock("installed")
	.then((lease) => lease.release())
	.then(() => console.log("done"));
`;

/** Blocks the event loop for longer than the TTL. */
const BLOCK = `const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 9_000);
new Client().withLock(String(process.pid), block, { ttl: "6s" }).then(() => console.log("done"));
`;

/** A test file that reaches the server in DOUBLEDUTCH_SERVER, unless the runner loads the helper. */
const TEST_WITHOUT_HELPER = `import assert from "node:assert/strict";
import { test } from "node:test";
import { UnavailableError } from "@doubledutch-lock/client";
import { makeReport } from "./report.mjs";

test("reaches no server", () => assert.rejects(makeReport(console.log), UnavailableError));
`;

/** Returns a pattern for the whole output of an example. In its comments, "…" matches any text. */
function expectedOutput(code: string): RegExp {
	const lines = Array.from(code.matchAll(/\/\/ → (.*?)(?: {2}\(.*)?$/gm), ([, text = ""]) => text);
	const escaped = lines.join("\n").replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
	return new RegExp(`^${escaped.replaceAll("…", ".*")}\n$`);
}

/** Returns the runnable examples of the manual, with their expected output. */
function documented(): Map<string, { code: string; expected: RegExp }> {
	const page = readFileSync(join(ROOT, "docs/clients/typescript.md"), "utf8");
	const blocks = Array.from(page.matchAll(/<!-- run -->\n```[jt]s\n([^]*?)\n```/g), ([, code = ""]) => code);
	assert.ok(blocks.length >= 3, "the manual has too few runnable examples");
	return new Map(blocks.map((code, i) => [`block${i}`, { code, expected: expectedOutput(code) }]));
}

describe("install", needsServer, () => {
	const home = mkdtempSync(join(tmpdir(), "doubledutch-install"));
	let server: Server;

	/** Runs a command in a directory and returns its output. */
	const run = async (cwd: string, command: string, ...argv: string[]): Promise<string> => {
		const env = {
			...process.env,
			...(command === "npm" && proxyVariables),
			DOUBLEDUTCH_PROGRAM: binary,
			DOUBLEDUTCH_SERVER: server.url,
			GIT_CONFIG_GLOBAL: devNull, // the contributor's hooks and signing settings must not apply
			NODE_TEST_CONTEXT: undefined, // a nested test run would report to this one
			npm_config_prefer_offline: "true",
		};
		const { stdout } = await promisify(execFile)(command, argv, { cwd, env }).catch((error: unknown) => {
			const { stdout: output, stderr } = error as { stdout: string; stderr: string };
			throw new Error(`${basename(command)} ${argv.join(" ")}: ${output}${stderr}`);
		});
		return stdout;
	};

	/** Creates a project that depends on the package, and acquires a lock from ESM and CommonJS. */
	const install = async (name: string, ...argv: string[]): Promise<string> => {
		const directory = join(home, name);
		mkdirSync(directory);
		writeFileSync(join(directory, "package.json"), '{ "private": true, "type": "module" }');
		await run(directory, "npm", "install", "--no-audit", "--no-fund", ...argv);
		writeFileSync(join(directory, "module.mjs"), `import { Client } from "@doubledutch-lock/client";\n${TAKE}`);
		writeFileSync(join(directory, "common.cjs"), `const { Client } = require("@doubledutch-lock/client");\n${TAKE}`);
		for (const script of ["module.mjs", "common.cjs"]) assert.equal(await run(directory, process.execPath, script), "done\n", script);
		return directory;
	};

	/** The project that has installed the package from a tarball. */
	let project: string;
	before(async () => {
		server = await new Server().start().ready();

		// The test runner has just built the package.
		await run(ROOT, "npm", "pack", "--ignore-scripts", "--pack-destination", home);
		const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { version: string };
		project = await install("tarball", join(home, `doubledutch-lock-client-${version}.tgz`));
	});
	after(() => rmSync(home, { recursive: true, force: true }));

	it("from a tarball, and runs the manual's examples", async () => {
		const blocks = documented();
		for (const [name, { code }] of blocks) {
			writeFileSync(join(project, `${name}.ts`), code.replaceAll("127.0.0.1:7333", new URL(server.url).host));
		}
		// The package's types must not need Node's, so the examples get only what they use of them.
		writeFileSync(join(project, "process.d.ts"), `
			declare const process: { once(signal: string, listener: () => void): void };
			declare module "node:timers/promises" { function setTimeout(ms: number, value: undefined, options: object): Promise<void>; }`);
		writeFileSync(join(project, "common.cts"), `import { Client } from "@doubledutch-lock/client/node";\n${TAKE}`);
		for (const file of ["helper.ts", "helper.cts"]) {
			writeFileSync(join(project, file), 'export { startServer } from "@doubledutch-lock/client/testing";');
		}
		const compilerOptions = { module: "NodeNext", target: "ES2022", lib: ["ES2022", "DOM"], types: [], strict: true, outDir: "out" };
		writeFileSync(join(project, "tsconfig.json"), JSON.stringify({ compilerOptions, include: ["*.ts", "*.cts"] }));
		await run(project, process.execPath, olderCompiler);
		assert.equal(await run(project, process.execPath, "out/common.cjs"), "done\n");
		for (const [name, { code, expected }] of blocks) {
			assert.match(await run(project, process.execPath, `out/${name}.js`), expected, code);
		}
		// The first example must also run without a compiler.
		cpSync(join(project, "block0.ts"), join(project, "lock.mjs"));
		assert.match(await run(project, process.execPath, "lock.mjs"), blocks.get("block0")?.expected ?? assert.fail("there is no example"));
	});

	for (const resolution of ["bundler", "node10"]) {
		it(`with the types of each entry point under ${resolution} resolution`, async () => {
			const guide = readFileSync(join(ROOT, "docs/guides/transactions.md"), "utf8");
			const [guideImport = ""] = /^import .*takeFence.*$/m.exec(guide) ?? [];
			writeFileSync(join(project, "entries.ts"), `${guideImport}
				export const used = [new Client(), takeFence];
				export { Client as BrowserClient } from "@doubledutch-lock/client/browser";
				export { startServer } from "@doubledutch-lock/client/testing";`);

			const compilerOptions = {
				module: "ESNext",
				moduleResolution: resolution,
				ignoreDeprecations: "6.0",
				skipLibCheck: true,
				noEmit: true,
			};
			writeFileSync(join(project, "entries.json"), JSON.stringify({ compilerOptions, files: ["entries.ts"] }));
			await run(project, process.execPath, olderCompiler, "--project", "entries.json");
		});
	}

	it("into minified esbuild bundles for Node, whose renewal thread runs", async () => {
		const esbuild = createRequire(import.meta.url).resolve("esbuild/bin/esbuild");
		writeFileSync(join(project, "blocked.mjs"), `import { Client } from "@doubledutch-lock/client";\n${BLOCK}`);
		writeFileSync(join(project, "blocked.cjs"), `const { Client } = require("@doubledutch-lock/client");\n${BLOCK}`);

		await Promise.all(Object.entries({ esm: "blocked.mjs", cjs: "blocked.cjs" }).map(async ([format, entry]) => {
			const bundle = join(home, `bundle-${entry}`); // outside the project, so that it cannot load the package
			const flags = ["--bundle", "--minify", "--keep-names", "--platform=node", `--format=${format}`, "--log-level=warning"];
			await run(project, esbuild, entry, ...flags, `--outfile=${bundle}`);
			assert.equal(await run(home, process.execPath, bundle), "done\n", format);
		}));
	});

	it("with a test helper that passes the manual's tests", async () => {
		const page = readFileSync(join(ROOT, "docs/guides/testing-your-application.md"), "utf8");
		for (const [, file = "", code = ""] of page.matchAll(/```js\n\/\/ (\S+)\n([^]*?)```/g)) {
			writeFileSync(join(project, file), code);
		}

		writeFileSync(join(project, "without-helper.test.mjs"), TEST_WITHOUT_HELPER);

		const flags = /^node (.*--test)$/m.exec(page)?.[1];
		assert.ok(flags, "the manual has no command that runs the tests");

		const output = await run(project, process.execPath, "--test-reporter=tap", ...flags.split(" "));
		assert.match(output, /^# pass 3$/m);
	});

	it("from git", async () => {
		const repository = join(home, "repository");
		const filter = (source: string) => !["node_modules", "dist", "build", "renewal-source.ts", "exit-source.ts"].includes(basename(source));
		for (const part of ["package.json", "clients/typescript"]) cpSync(join(ROOT, part), join(repository, part), { recursive: true, filter });
		await run(repository, "git", "init", "--quiet", "--initial-branch=main");
		await run(repository, "git", "add", ".");
		await run(repository, "git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "--quiet", "--message=test");
		const flag = /npm install (--allow-git=\w+) github:/.exec(readFileSync(join(ROOT, "docs/clients/typescript.md"), "utf8"))?.[1];
		assert.ok(flag, "the manual's command lacks the flag without which npm 12 rejects it");
		await install("git", flag, `git+file://${repository}`);
	});
});
