import { quote, shown } from "./values/values.js";

/** A database that supports fencing. Use `"mysql"` for MariaDB. */
export type Database = "postgresql" | "mysql" | "sqlite";

/**
 * Runs one parameterized statement in your transaction and returns its rows as objects.
 *
 * It must use the transaction's own connection. A pool may run each statement on another one, and
 * the fence then protects nothing.
 */
export type Query = (
	sql: string,
	parameters: unknown[],
) => Promise<readonly object[]> | readonly object[];

/**
 * The resource has seen a higher fencing token, so the lock has a newer holder. Roll back and stop.
 */
export class StaleTokenError extends Error {
	override readonly name = "StaleTokenError";

	constructor(
		readonly resource: string,
		readonly token: number,
		/** The highest fencing token that the resource has seen. */
		readonly newest: number,
	) {
		super(`fence ${quote(resource)}: token ${token} is stale, the newest is ${newest}`);
	}
}

interface Dialect {
	readonly schema: string;
	/** Stores the higher of the two tokens, and locks the row until the transaction ends. */
	readonly raise: string;
	/** Reads the token that `raise` left. */
	readonly read: string;
	/** Converts the resource name so that the database compares it byte by byte. */
	readonly key: (resource: string) => unknown;
	readonly parameters: (key: unknown, token: number) => unknown[];
}

/** The Go package client/fence uses the same table and statements, and explains them. */
const dialects: Readonly<Record<Database, Dialect>> = {
	postgresql: {
		schema:
			"CREATE TABLE IF NOT EXISTS $TABLE " +
			'(resource text COLLATE "C" PRIMARY KEY, token bigint NOT NULL)',
		raise:
			"INSERT INTO $TABLE AS f (resource, token) VALUES ($1, $2) " +
			"ON CONFLICT (resource) DO UPDATE SET token = EXCLUDED.token WHERE f.token <= EXCLUDED.token",
		read: "SELECT token FROM $TABLE WHERE resource = $1 FOR UPDATE",
		key: (resource) => resource,
		parameters: (key, token) => [key, token],
	},
	mysql: {
		schema:
			"CREATE TABLE IF NOT EXISTS $TABLE " +
			"(resource VARBINARY(512) PRIMARY KEY, token BIGINT NOT NULL) ENGINE = InnoDB",
		raise:
			"INSERT INTO $TABLE (resource, token) VALUES (?, ?) " +
			"ON DUPLICATE KEY UPDATE token = GREATEST(token, ?)",
		read: "SELECT token FROM $TABLE WHERE resource = ? FOR UPDATE",
		key: (resource) => Buffer.from(resource),
		parameters: (key, token) => [key, token, token],
	},
	sqlite: {
		schema:
			"CREATE TABLE IF NOT EXISTS $TABLE " +
			"(resource TEXT PRIMARY KEY, token INTEGER NOT NULL) WITHOUT ROWID",
		raise:
			"INSERT INTO $TABLE (resource, token) VALUES (?, ?) " +
			"ON CONFLICT (resource) DO UPDATE SET token = max(token, excluded.token)",
		read: "SELECT token FROM $TABLE WHERE resource = ?",
		key: (resource) => resource,
		parameters: (key, token) => [key, token],
	},
};

const TABLE = "doubledutch_fence";

/** Returns the SQL that creates the fencing table if it does not exist. `table` is not escaped. */
export function fenceSchema(database: Database, table = TABLE): string {
	return dialects[database].schema.replace("$TABLE", () => table);
}

/**
 * Checks and records a fencing token. Call it first in a transaction that begins and commits while
 * you hold the lock.
 *
 * Throws a {@link StaleTokenError} if `resource` has seen a higher token. Errors from `query`
 * propagate unchanged. Other transactions on the resource wait until this one ends.
 */
export async function takeFence(
	database: Database,
	query: Query,
	resource: string,
	token: number,
	table = TABLE,
): Promise<void> {
	if (!Number.isSafeInteger(token) || token < 1) {
		const advice = typeof token === "string" ? ": convert the string with Number(token)" : "";
		throw new RangeError(
			`fence ${quote(resource)}: ${shown(token)} is not a valid fencing token${advice}`,
		);
	}

	const { raise, read, key, parameters } = dialects[database];
	const bytes = key(resource);
	await query(
		raise.replace("$TABLE", () => table),
		parameters(bytes, token),
	);
	const [row] = await query(
		read.replace("$TABLE", () => table),
		[bytes],
	);

	// Some drivers return large integers as strings. Without a row, this is NaN.
	const newest = Number((row as { token?: unknown } | undefined)?.token);
	if (!(newest >= token)) {
		throw new TypeError(`fence ${quote(resource)}: the query returned no row with a token`);
	}
	if (newest !== token) throw new StaleTokenError(resource, token, newest);
}
