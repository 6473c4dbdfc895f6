// Checks the import graph of the sources. Type-only imports count too.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname, join, matchesGlob } from "node:path";
import { it } from "node:test";

/** Returns the source files that a file imports or re-exports from. */
function importsOf(file: string): string[] {
	const paths = readFileSync(file, "utf8").matchAll(/(?:from |import\(?\s*)"(\.[^"]*)\.js"/g);
	return Array.from(paths, ([, path = ""]) => join(dirname(file), `${path}.ts`));
}

/** Returns the files that the entries import, directly or not. Fails if there is a cycle. */
function reachableFrom(...entries: string[]): Set<string> {
	const checked = new Set<string>();
	const visit = (file: string, chain: readonly string[]) => {
		assert.ok(!chain.includes(file), `import cycle: ${[...chain.slice(chain.indexOf(file)), file].join(" → ")}`);
		if (checked.has(file)) return;
		for (const imported of importsOf(file)) visit(imported, [...chain, file]);
		checked.add(file);
	};
	for (const entry of entries) visit(entry, []);
	return checked;
}

it("the sources have no import cycle", () => {
	const { size } = reachableFrom("src/node.ts", "src/browser.ts", "src/testing.ts");
	assert.ok(size > 25, `found only ${size} source files`);
});

for (const worker of ["src/node/keeper/worker.ts", "src/node/exit-worker.ts"]) {
	it(`${worker} contains the transport, but no thread's source`, () => {
		const files = [...reachableFrom(worker)];
		assert.ok(files.includes("src/node/transport/platform.ts"));
		assert.deepEqual(files.filter((file) => file.endsWith("-source.ts")), []);
	});
}

// Before Bun 1.5, its bundler drops a module that only re-exports CommonJS, and with it the whole package.
it("the package declares side effects for its wrappers around the CommonJS build", () => {
	const manifest = readFileSync("../../package.json", "utf8");
	const { sideEffects } = JSON.parse(manifest) as { sideEffects: string[] };
	const wrappers = manifest.match(/clients\/[\w/]+\.mjs(?=",)/g)?.filter((file) => file.includes("/dist/")) ?? [];

	assert.ok(wrappers.length > 0);
	for (const file of wrappers) assert.ok(sideEffects.some((pattern) => matchesGlob(file, pattern)), file);
});
