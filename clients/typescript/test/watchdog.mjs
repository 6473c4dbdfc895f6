// Ends a test file's process if a test hangs. run.mjs loads it into each of them.
//
// The timeouts of node:test are timers, which never fire while a test spins. This one runs in a
// thread of its own. $TEST_TIMEOUT_MS replaces its five minutes.
import { writeSync } from "node:fs";
import { Session } from "node:inspector";
import { beforeEach } from "node:test";
import { isMainThread, parentPort, Worker, workerData } from "node:worker_threads";

const TIMEOUT = Number(process.env.TEST_TIMEOUT_MS ?? 300_000);
/** How long the main thread may take to report its stack and exit. */
const EXIT_TIMEOUT = 10_000;

/** Starts the watchdog's thread, and tells it the name of each test that starts. */
function start() {
	const watchdog = new Worker(new URL(import.meta.url), { workerData: "watchdog", execArgv: [] });
	watchdog.unref();
	beforeEach((test) => watchdog.postMessage(test.name));
}

function watch() {
	let current = "the start of the file";
	const timer = setTimeout(() => endProcess(current), TIMEOUT);

	parentPort.on("message", (name) => {
		current = name;
		timer.refresh();
	});
}

function endProcess(name) {
	writeSync(2, `"${name}" has not finished after ${TIMEOUT / 1000} s.\n`);

	// The inspector interrupts running JavaScript, but no system call.
	const session = new Session();
	session.connectToMainThread();
	session.post("Runtime.evaluate", { expression: "console.trace('the main thread'); process.exit(1)" });
	setTimeout(() => process.kill(process.pid, "SIGKILL"), EXIT_TIMEOUT);
}

// The runner's own process has no NODE_TEST_CONTEXT.
if (workerData === "watchdog") watch();
else if (isMainThread && process.env.NODE_TEST_CONTEXT) start();
