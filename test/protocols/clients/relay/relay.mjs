// Takes turns with redlock, through ioredis. The lock has a lifetime, and outlives the connection.
import Redis from "ioredis";
import Redlock from "redlock";
import { createInterface } from "node:readline";

const lifetime = 5_000;
const nodes = process.argv.slice(2);
const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

async function say(word) {
	console.log(word);
	return (await answers.next()).value;
}

let redis, redlock;
function connect() {
	nodes.push(nodes.shift());
	redis = new Redis(6379, nodes[0], { retryStrategy: null });
	redis.on("error", () => {}); // the commands fail
	redlock = new Redlock([redis], { retryCount: 5, retryDelay: 30, retryJitter: 10 });
}

/** Tries until it is done, if need be at another node, or until the lock may have ended. */
async function insist(until, f) {
	while (Date.now() < until) {
		if (redis.status === "end") connect();
		const late = new Promise((_, reject) => setTimeout(reject, until - Date.now()));
		try {
			await Promise.race([f(), late]);
			return true;
		} catch {}
	}
	return false;
}

connect();
while (await say("ready")) {
	if (redis.status === "end") connect();
	const lock = await redlock.lock("relay", lifetime).catch(() => null);
	if (!lock) continue;
	while ((await say("in")) === "stay" && (await insist(lock.expiration, () => redlock.extend(lock, lifetime))));
	const until = lock.expiration;
	await say("out");
	await insist(until, () => redlock.unlock(lock));
}
process.exit();
