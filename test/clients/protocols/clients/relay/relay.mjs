// Takes part in TestRelay with redlock and ioredis. The lock has a TTL, and outlives the
// connection.
import Redis from "ioredis";
import Redlock from "redlock";
import { createInterface } from "node:readline";

const ttl = 5_000;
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
	redis.on("error", () => {}); // the failed commands report it
	redlock = new Redlock([redis], { retryCount: 5, retryDelay: 30, retryJitter: 10 });
}

/** Retries f, failing over to another node, until it succeeds or the lock may have expired. */
async function retry(until, f) {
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
	const lock = await redlock.lock("relay", ttl).catch(() => null);
	if (!lock) continue;
	while ((await say("in")) === "stay" && (await retry(lock.expiration, () => redlock.extend(lock, ttl))));
	const until = lock.expiration;
	await say("out");
	await retry(until, () => redlock.unlock(lock));
}
process.exit();
