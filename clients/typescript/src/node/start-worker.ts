import * as threads from "node:worker_threads";

/**
 * Starts one of the client's own threads, which keeps no process alive. Its source is a string,
 * because bundlers lose a separate file, and rewrite a function.
 */
export function startWorker(
	source: string,
	options: Pick<threads.WorkerOptions, "workerData" | "transferList">,
): threads.Worker {
	const worker = new threads.Worker(source, {
		...options,
		eval: true,
		// The environment has the proxy variables. Loaders and monitoring agents must not run twice.
		env: { ...process.env, NODE_OPTIONS: "" },
		execArgv: [],
		// By default, Node pipes these to the application's streams, and adds listeners to them.
		stdout: true,
		stderr: true,
		resourceLimits: { codeRangeSizeMb: 16, maxYoungGenerationSizeMb: 4 },
	});
	worker.unref();
	return worker;
}
