export const dynamic = "force-dynamic";

/** Responds until the caller disconnects. */
export function GET(): Response {
	const tick = new TextEncoder().encode("tick\n");
	return new Response(new ReadableStream({ start: (stream) => stream.enqueue(tick) }));
}
