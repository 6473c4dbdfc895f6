// Tests the site in bin/site as a reader uses it: from a web server, and opened from disk.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readdir, readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { extname } from "node:path";
import { after, test } from "node:test";
import { addCleanup, closeBrowser, open } from "../console/harness.js";

const onDisk = new URL("../../bin/site/", import.meta.url).href;

/** The HTML of every page, by its path in the site. @type {Map<string, string>} */
const pages = new Map();
for (const path of await readdir(new URL(onDisk), { recursive: true })) {
	if (path.endsWith(".html")) pages.set(path, await readFile(new URL(path, onDisk), "utf8"));
}

// The site is served below a prefix, as on GitHub Pages.
const prefix = "/manual/";
const types = { ".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml" };
const server = createServer(async (request, response) => {
	const { pathname } = new URL(request.url, served);
	const body = pathname.startsWith(prefix) && await readFile(new URL(onDisk + pathname.slice(prefix.length))).catch(() => false);
	response.writeHead(body ? 200 : 404, { "Content-Type": types[extname(pathname)] ?? "application/octet-stream" }).end(body || "");
}).listen(0, "127.0.0.1");
await once(server, "listening");
const served = `http://127.0.0.1:${server.address().port}${prefix}`;

after(async () => {
	await closeBrowser();
	server.close();
});

/**
 * Opens a page of the site. A request for anything outside the site is blocked, and fails the test.
 * @param {import("node:test").TestContext} t @param {string} base @param {string} path
 * @param {import("playwright-core").BrowserContextOptions} [options]
 */
async function visit(t, base, path, options) {
	const page = await open(t, "about:blank", { ...options, expectedErrors: /ERR_BLOCKED_BY_CLIENT/ });
	const outside = [];
	await page.context().route((url) => !url.href.startsWith(base), (route) => {
		outside.push(route.request().url());
		return route.abort("blockedbyclient");
	});
	addCleanup(t, () => assert.deepEqual(outside, [], "requests that leave the site"));
	await page.goto(base + path);
	return page;
}

/**
 * Searches, and follows the result for the given page. That page must be one of the first three
 * that are found, which leaves room for other pages to cover the topic too.
 * @param {import("playwright-core").Page} page @param {string} base @param {string} query @param {string} want
 */
async function search(page, base, query, want) {
	await page.locator(".md-search__button:visible, .md-header__button[for=__search]:visible").first().click();
	await page.getByRole("combobox").fill(query);
	await page.getByRole("option").first().waitFor();
	const links = await page.getByRole("option").evaluateAll((results) => results.map((a) => a.href));
	const paths = links.map((link) => link.slice(base.length).replace(/[?#].*/, ""));
	const best = [...new Set(paths)].slice(0, 3);
	assert.ok(best.includes(want), `"${query}" finds ${best.join(", ")} before ${want}; see its keywords in docs/README.md`);
	await page.getByRole("option").nth(paths.indexOf(want)).click();
	await page.waitForURL((url) => url.href.startsWith(base + want));
}

for (const [query, want] of [
	["high availability", "operate/cluster.html"],
	["exactly once", "guides/tasks.html"],
	["graceful shutdown", "operate/server.html"],
	["cron", "guides/cron.html"],
	["disk full", "operate/troubleshooting.html"],
]) {
	test(`a search for "${query}" leads to ${want}`, async (t) => {
		await search(await visit(t, served, "index.html"), served, query, want);
	});
}

test("search works from disk, offline, on a phone", async (t) => {
	const page = await visit(t, onDisk, "concepts/glossary.html", { offline: true, viewport: { width: 390, height: 844 } });
	await search(page, onDisk, "disk full", "operate/troubleshooting.html");
	assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "the page is wider than the screen");
});

test("no page embeds a file from another host", async (t) => {
	assert.ok(pages.size > 50, `found only ${pages.size} pages`);
	const page = await open(t, "about:blank");
	const embedded = await page.evaluate((all) => all.flatMap(([path, html]) => {
		const elements = new DOMParser().parseFromString(html, "text/html").querySelectorAll("[src], link:not([rel=canonical])");
		return [...elements].map((e) => ({ path, url: e.getAttribute("src") ?? e.getAttribute("href") }));
	}), [...pages]);
	assert.ok(embedded.length > pages.size);
	assert.deepEqual(embedded.filter(({ url }) => new URL(url, served).origin !== new URL(served).origin), []);
});

test("every diagram is drawn", async (t) => {
	const withDiagrams = [...pages].filter(([, html]) => html.includes('<pre class="mermaid"'));
	assert.ok(withDiagrams.length > 0);
	for (const [path, html] of withDiagrams) {
		const page = await visit(t, served, path);
		// The theme replaces each diagram's source with a div once Mermaid has drawn it.
		const count = html.split('<pre class="mermaid"').length - 1;
		await page.locator("div.mermaid").nth(count - 1).waitFor();
	}
});

test("the OpenAPI page shows every operation, and follows the colour scheme", async (t) => {
	const { paths } = JSON.parse(await readFile(new URL("../../api/openapi.json", import.meta.url), "utf8"));
	const operations = Object.values(paths).flatMap(Object.values).filter((operation) => operation.responses);
	const page = await visit(t, onDisk, "reference/openapi.html", { colorScheme: "dark" });
	await page.locator(".opblock-summary").first().click();
	await page.locator(".responses-table").waitFor();
	assert.equal(await page.locator(".opblock").count(), operations.length);
	assert.equal(await page.locator("html.dark-mode").count(), 1);
	await page.getByTitle("Switch to light mode").click();
	await page.locator("html:not(.dark-mode)").waitFor();
});

test("the copy button copies a code block", async (t) => {
	const page = await visit(t, served, "getting-started/quickstart.html", { permissions: ["clipboard-read", "clipboard-write"] });
	const block = page.locator("article pre").first();
	await block.getByRole("button").click();
	await page.getByText("Copied to clipboard").waitFor();
	assert.equal(await page.evaluate(() => navigator.clipboard.readText()), (await block.locator("code").textContent()).trimEnd());
});
