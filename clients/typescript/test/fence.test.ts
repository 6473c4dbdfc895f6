// Tests fencing with in-process databases.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";

import { PGlite } from "@electric-sql/pglite";
import initSqlJs from "sql.js";

import { type Database, fenceSchema, type Query, StaleTokenError, takeFence } from "../src/node.js";

async function rejectsStaleTokens(database: "postgresql" | "sqlite", query: Query): Promise<void> {
	await query(fenceSchema(database), []);
	await query(fenceSchema(database), []); // idempotent
	const write = async (resource: string, token: number) => {
		await query("BEGIN", []);
		try {
			await takeFence(database, query, resource, token);
			await query("COMMIT", []);
		} catch (error) {
			await query("ROLLBACK", []);
			throw error;
		}
	};
	await write("reports", 33);
	await write("reports", 34);
	await write("reports", 34);
	await assert.rejects(write("reports", 33), (error) => error instanceof StaleTokenError && error.newest === 34 && error.token === 33);
	await write("Reports", 2 ** 53 - 1); // resource names are case-sensitive
	await write("reports", 35);
	await assert.rejects(write("reports", 0), RangeError);
	await assert.rejects(write("reports", "35" as unknown as number), /"35" is not a valid fencing token: convert the string with Number\(token\)/);
}

/** The statements that all clients must use. */
const { dialects } = JSON.parse(readFileSync("../../test/cases/fencing.json", "utf8")) as {
	dialects: Record<Database, { schema: string; raise: string; read: string }>;
};

describe("a fence rejects stale tokens", () => {
	for (const database of ["postgresql", "mysql", "sqlite"] as const) {
		it(`with the shared SQL statements for ${database}`, async () => {
			const output: string[] = [];
			const { schema, raise, read } = dialects[database];
			const query: Query = (sql) => {
				output.push(sql);
				return [{ token: "7" }];
			};
			await takeFence(database, query, "reports", 7, "t");
			assert.deepEqual([fenceSchema(database, "t"), ...output], [schema, raise, read].map((sql) => sql.replace("{table}", "t")));
		});
	}

	it("in PostgreSQL", async () => {
		const db = await PGlite.create();
		await rejectsStaleTokens("postgresql", async (sql, parameters) => (await db.query<object>(sql, parameters)).rows);
		await db.close();
	});

	it("in SQLite", async () => {
		const db = new (await initSqlJs()).Database();
		await rejectsStaleTokens("sqlite", (sql, parameters) => {
			const [result] = db.exec(sql, parameters as (string | number)[]);
			return (result?.values ?? []).map((row) => Object.fromEntries(row.map((value, i) => [result?.columns[i], value])) as object);
		});
	});

	it("and distinguishes an empty query result from a stale token", async () => {
		await assert.rejects(takeFence("mysql", () => [], "reports", 1), TypeError);
	});
});
