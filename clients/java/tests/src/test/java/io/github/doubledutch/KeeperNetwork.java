package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;
import io.github.doubledutch.transport.JsonObject;
import io.github.doubledutch.transport.NetworkErrors;
import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Request;
import io.github.doubledutch.transport.Transport;
import io.github.doubledutch.values.Endpoint;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.function.Function;

/**
 * A client of the servers "a" and "b", whose keeper the test steps through virtual time. Each method
 * returns when the keeper has handled all responses so far.
 */
final class KeeperNetwork implements Clock, Transport {
	/** The time between two steps. It is a power of two, so that sums of it are exact. */
	static final double TICK = 1 / 64d;

	/** One request of the keeper. */
	record Sent(double at, Endpoint server, Request request, double timeout, CompletableFuture<Reply> reply) {
		/** Returns the lock, task or session of each element. */
		List<String> names() {
			return new JsonObject(Map.copyOf(request.body())).objects("renewals").stream()
					.map(element -> element.text("lock") + element.text("task") + element.text("session"))
					.toList();
		}

		Reply results(Function<String, Map<String, ?>> resultOf) {
			return FakeNetwork.json(200, 0, Map.of("results", names().stream().map(resultOf).toList()));
		}

		Reply renewed(double ttl) {
			return results(_ -> Map.of("status", 200, "expires_in", ttl));
		}
	}

	final List<Sent> sent = new CopyOnWriteArrayList<>();
	/** The hosts whose idle connections have been dropped. */
	final List<String> dropped = new CopyOnWriteArrayList<>();
	/** No other test has this port, so it identifies the client's lines in the log. */
	final ClientContext context = DoubleDutch.builder("http://a:7042,http://b:7042")
			.environment(Map.of()).owner("test").clock(this).transport(this).context();
	/** Returns the reply to the keeper, or null to leave the request open. */
	volatile Function<Sent, Reply> onRenewal = _ -> null;
	volatile FakeNetwork.Server others = (_, request) -> grant(request);
	private volatile double now;

	/** Returns a response that passes as a lease, a session, a claim, a report and a release. */
	static Reply grant(Request request) {
		Map<String, Object> fields = request.body() == null ? Map.of() : Map.copyOf(request.body());
		Object ttl = fields.getOrDefault("ttl", 30);
		return FakeNetwork.json(200, 0, Map.of("key", fields.getOrDefault("key", ""), "id", fields.getOrDefault("id", ""),
				"status", "claimed", "token", 7, "ttl", ttl, "expires_in", ttl, "released", true));
	}

	Lease lock(String name, double ttl) {
		return new LockRequest(context, null, name).ttl(Seconds.duration(ttl)).lock();
	}

	/** Steps the keeper until the given time. */
	void runUntil(double time) throws InterruptedException {
		while (now < time) {
			now += TICK;
			for (Sent each : sent) {
				boolean hasTimedOut = now >= each.at + each.timeout - TICK; // before the keeper forgets it
				if (hasTimedOut) each.reply.complete(NetworkErrors.timedOut(each.server, true));
			}
			settle();
			context.keeper().step();
			settle();
		}
	}

	/** Steps the keeper until it has sent this many requests, and returns the last of them. */
	Sent runUntilRequest(int count) throws InterruptedException {
		double limit = now + 120;
		while (sent.size() < count) {
			if (now > limit) throw new AssertionError("the keeper has sent only " + sent.size() + " requests");
			runUntil(now + TICK);
		}
		return sent.get(count - 1);
	}

	void respond(Sent to, Reply reply) throws InterruptedException {
		to.reply.complete(reply);
		settle();
	}

	/** Returns the time from each request to the next. */
	double[] gaps() {
		double[] gaps = new double[sent.size() - 1];
		for (int i = 0; i < gaps.length; i++) gaps[i] = sent.get(i + 1).at - sent.get(i).at;
		return gaps;
	}

	List<String> hosts() {
		return sent.stream().map(each -> each.server.host()).toList();
	}

	private void settle() throws InterruptedException {
		SharedServer.await("the keeper has handled its responses",
				() -> sent.stream().filter(each -> !each.reply.isDone()).count() == context.keeper().openRequests());
	}

	@Override
	public double now() {
		return now;
	}

	@Override
	public void sleep(double seconds) throws InterruptedException {
		throw new InterruptedException("only the test advances the clock");
	}

	@Override
	public Reply send(Endpoint to, Request request, double timeout) throws InterruptedException {
		if (!request.path().equals(KeeperRequest.PATH)) return others.handle(to, request);

		Sent each = new Sent(now, to, request, timeout, new CompletableFuture<>());
		Reply reply = onRenewal.apply(each);
		if (reply != null) each.reply.complete(reply);
		sent.add(each);
		try {
			return each.reply.get();
		} catch (ExecutionException e) {
			throw new AssertionError(e);
		} finally {
			each.reply.cancel(false); // if the keeper has ended the request
		}
	}

	@Override
	public void dropIdleConnections(Endpoint server) {
		dropped.add(server.host());
	}
}
