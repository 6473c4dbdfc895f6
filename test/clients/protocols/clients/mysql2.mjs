import assert from "node:assert/strict";

import { check, load } from "./check.mjs";

const { createConnection } = (await load("mysql2/promise")).default;

/** Returns the value of an expression, using a prepared statement if there are arguments. */
async function query(connection, expression, ...values) {
	const statement = `SELECT ${expression} AS answer`;
	const [[{ answer }]] = values.length > 0 ? await connection.execute(statement, values) : await connection.query(statement);
	return answer;
}

await check("mysql2", {
	async lock(host, port) {
		const [mine, other] = [await createConnection({ host, port, user: "worker" }), await createConnection({ host, port, user: "worker" })];
		assert.equal(await query(mine, "GET_LOCK('mysql2:lock', 0)"), 1);
		assert.equal(await query(other, "GET_LOCK('mysql2:lock', 0)"), 0);
		assert.equal(await query(mine, "RELEASE_LOCK('mysql2:lock')"), 1);
	},
	async "prepared statements"(host, port) {
		const mine = await createConnection({ host, port, user: "worker" });
		assert.equal(await query(mine, "GET_LOCK(?, ?)", "mysql2:prepared", 0), 1);
		assert.equal(await query(mine, "IS_FREE_LOCK(?)", "mysql2:prepared"), 0);
		assert.equal(await query(mine, "RELEASE_LOCK(?)", "mysql2:prepared"), 1);
	},
	async wait(host, port) {
		const [mine, other] = [await createConnection({ host, port, user: "worker" }), await createConnection({ host, port, user: "worker" })];
		assert.equal(await query(mine, "GET_LOCK('mysql2:wait', 0)"), 1);
		setTimeout(() => query(mine, "RELEASE_LOCK('mysql2:wait')"), 300);
		assert.equal(await query(other, "GET_LOCK('mysql2:wait', 60)"), 1);
	},
});
