// Passes messages to the renewal thread at a small fraction of the cost of `postMessage`.
//
// Every lock causes two messages, and most locks are released long before their first renewal.
// Waking the thread for each message would add about a third to the CPU time of a lock. The
// application cannot collect messages either, because its event loop may be blocked at any moment.
//
// So the application posts a *batch*, which is shared memory, with its first message, and then
// keeps appending to it. The thread closes and reads the batch when its delay has passed, when the
// next batch arrives, and before it builds a request. The next message finds the batch closed, and
// starts a new one. For example, a process that takes 40 locks a second posts one batch instead of
// 80 messages.

/** The usual size of a batch, which holds the messages of about 50 locks. */
const CAPACITY = 16 << 10;

/** The header is one number: how many bytes of messages follow, or {@link CLOSED}. */
const HEADER_SIZE = Int32Array.BYTES_PER_ELEMENT;
const CLOSED = -1;

/** UTF-8 needs at most this many bytes for one UTF-16 code unit. */
const MAX_BYTES_PER_UNIT = 3;

/** A batch, as it is posted. */
export interface Batch {
	readonly memory: SharedArrayBuffer;
	/** For how many ms after its arrival the thread may leave the batch unread. */
	readonly delay: number;
}

/** The application's side of a batch. Each message is JSON, followed by a comma. */
export class BatchWriter {
	readonly batch: Batch;
	readonly #header: Int32Array;
	readonly #body: Buffer;
	#length = 0;

	/** Creates a batch with its first message. */
	constructor(json: string, delay: number) {
		const memory = new SharedArrayBuffer(HEADER_SIZE + Math.max(CAPACITY, maxSizeOf(json)));
		this.batch = { memory, delay };
		this.#header = new Int32Array(memory, 0, 1);
		this.#body = Buffer.from(memory, HEADER_SIZE);
		this.append(json, delay);
	}

	/**
	 * Adds a message that may stay unread for `delay` ms. Returns false if the batch is too slow for
	 * that, full or closed. It must not be used again then.
	 */
	append(json: string, delay: number): boolean {
		const start = this.#length;
		if (delay < this.batch.delay || start + maxSizeOf(json) > this.#body.length) return false;

		this.#length += this.#body.write(`${json},`, start);
		return Atomics.compareExchange(this.#header, 0, start, this.#length) === start;
	}
}

function maxSizeOf(json: string): number {
	return json.length * MAX_BYTES_PER_UNIT + 1;
}

/** Closes a batch, and returns its messages. */
export function readBatch({ memory }: Batch): unknown[] {
	const length = Atomics.exchange(new Int32Array(memory, 0, 1), 0, CLOSED);
	const messages = Buffer.from(memory, HEADER_SIZE, length - 1).toString();
	return JSON.parse(`[${messages}]`) as unknown[];
}
