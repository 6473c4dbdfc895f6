// A node:test reporter that prints one JSON line per test, which console_test.go parses.
export default async function* report(source) {
	for await (const { type, data } of source) {
		if (type === "test:stderr") process.stderr.write(data.message);
		if (type !== "test:pass" && type !== "test:fail" || data.details.type === "suite") continue;
		const outcome = data.skip !== undefined ? "skipped" : type === "test:pass" ? "ok" : "failed";
		const error = data.details.error;
		yield JSON.stringify({ test: data.name, outcome, text: String(data.skip ?? (error?.cause?.stack ?? error?.message ?? "")), seconds: data.details.duration_ms / 1000 }) + "\n";
	}
	yield '{"outcome": "end"}\n';
}
