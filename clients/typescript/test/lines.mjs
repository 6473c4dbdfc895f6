// A node:test reporter that prints one JSON line per test.
const line = (test, outcome, text, seconds) => JSON.stringify({ test, outcome, text, seconds }) + "\n";

/** How much of a failed file's standard error is reported. Its end names a test that has hung. */
const MAX_STDERR = 4_000;

export default async function* lines(events) {
	const stderr = new Map(); // by file
	for await (const { type, data } of events) {
		if (type === "test:stderr") stderr.set(data.file, ((stderr.get(data.file) ?? "") + data.message).slice(-MAX_STDERR));
		if (type !== "test:pass" && type !== "test:fail") continue;
		const { name, details, skip, file } = data;
		const { error } = details;
		// Report files and suites only if they fail for a reason other than a failed test.
		const isGroup = details.type === "suite" || name.endsWith(".test.js");
		if (isGroup && (type === "test:pass" || error?.failureType === "subtestsFailed")) continue;
		const cause = error?.cause ?? error;
		const outcome = type === "test:fail" ? "failed" : skip === undefined ? "ok" : "skipped";
		const text = outcome === "failed" ? String(cause?.stack ?? cause) : String(skip ?? "");
		const where = file ? `${file.replace(/^.*\/|\.test\.[jt]s$/g, "")}: ` : "";
		const output = name.endsWith(".test.js") ? `\n${stderr.get(file) ?? ""}` : "";
		yield line(where + name, outcome, text + output, details.duration_ms / 1000);
	}
	yield line("", "end", "", 0);
}
