// Checks the import graph of the sources. Type-only imports count too.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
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

it("the renewal thread does not contain its own source", () => {
	const files = reachableFrom("src/node/renewal-worker.ts");
	assert.deepEqual([files.has("src/renewer.ts"), files.has("src/node/renewal-source.ts")], [true, false]);
});
