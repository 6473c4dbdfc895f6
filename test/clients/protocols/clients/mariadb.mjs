import assert from "node:assert/strict";

import { check, load } from "./check.mjs";

const { createConnection } = (await load("mariadb")).default;

const connect = (host, port) => createConnection({ host, port, user: "worker" });

/** Returns the value of an expression. */
async function query(connection, expression, ...values) {
	const [{ answer }] = await connection.query(`SELECT ${expression} AS answer`, values);
	return Number(answer);
}

await check("mariadb", {
	async lock(host, port) {
		const [mine, other] = [await connect(host, port), await connect(host, port)];
		assert.equal(await query(mine, "GET_LOCK(?, 0)", "mariadb:lock"), 1);
		assert.equal(await query(other, "GET_LOCK(?, 0)", "mariadb:lock"), 0);
		assert.equal(await query(mine, "RELEASE_LOCK(?)", "mariadb:lock"), 1);
	},
	async "prepared statements"(host, port) {
		const mine = await connect(host, port);
		const [{ answer }] = await mine.execute("SELECT GET_LOCK(?, ?) AS answer", ["mariadb:prepared", 0]);
		assert.equal(Number(answer), 1);
		await mine.reset();
		assert.equal(await query(mine, "IS_FREE_LOCK(?)", "mariadb:prepared"), 1);
	},
	async wait(host, port) {
		const [mine, other] = [await connect(host, port), await connect(host, port)];
		assert.equal(await query(mine, "GET_LOCK('mariadb:wait', 0)"), 1);
		setTimeout(() => query(mine, "RELEASE_LOCK('mariadb:wait')"), 300);
		assert.equal(await query(other, "GET_LOCK('mariadb:wait', 60)"), 1);
	},
});
