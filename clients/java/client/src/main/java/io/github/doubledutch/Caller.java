package io.github.doubledutch;

import io.github.doubledutch.values.Endpoint;
import io.github.doubledutch.wire.Clock;
import io.github.doubledutch.wire.Members;
import io.github.doubledutch.wire.Reply;
import io.github.doubledutch.wire.Request;
import io.github.doubledutch.wire.Transport;
import io.github.doubledutch.wire.Trouble;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Collectors;

/** Asks one server after the other until one gives an answer that can be relied on. Safe for concurrent use. */
final class Caller {
	static final System.Logger LOG = System.getLogger("io.github.doubledutch");

	private static final double FIRST_PAUSE = 0.1;
	/** How long an answer that is under way may take when the caller's wait is over. */
	private static final double LAST_ANSWER = 1;
	private static final double LEAST_TRY = 0.02;

	/** Statuses after which the same request should be sent again. */
	private static final Set<Integer> REPEATABLE = Set.of(408, 429, 500, 502, 503, 504, 507);
	/** Codes that say that nothing happened; so do all that begin with too_many. */
	private static final Set<String> HARMLESS = Set.of("unavailable", "overloaded", "slot_passed", "disk_full", "body_timeout");

	final Settings settings;
	final Transport transport;
	/** The server that answered last. */
	private volatile int first;
	/** Those that answered once. */
	private final Set<Endpoint> right = ConcurrentHashMap.newKeySet();

	Caller(Settings settings, Transport transport) {
		this.settings = settings;
		this.transport = transport;
	}

	/** What came back is no answer to go by: {@code pause} is how long the server wants to be left alone, {@code everywhere} with all others. */
	private record Doubt(String why, Problem problem, boolean unknown, double pause, boolean everywhere, boolean isThere, boolean hopeless) {}

	/** As patient as the settings say. */
	Effort usual() {
		return new Effort(settings.patience(), settings.tryTimeout());
	}

	/**
	 * Sends a request until there is an answer: to one server after the other, at once, and then again after a pause.
	 *
	 * @throws UnavailableException if no server answers, or can do it
	 */
	Answer call(Request request, Effort effort) throws InterruptedException {
		Effort.Waiting waiting = effort.waiting();
		List<Endpoint> servers = settings.servers();
		Map<Endpoint, Doubt> failed = new LinkedHashMap<>();
		double giveUp = Clock.now() + effort.patience();
		if (waiting != null) {
			giveUp = Math.min(giveUp, Math.max(Math.max(waiting.over(), Clock.now()) + LAST_ANSWER, waiting.began() + effort.timeout()));
		}
		boolean unknown = false;
		double wanted = 0; // pause, by servers of this round
		double pause = FIRST_PAUSE;
		for (int tries = 1;; tries++) {
			int at = first;
			Endpoint server = servers.get(at);
			double sent = Clock.now();
			double left = giveUp - sent;
			if (waiting != null) left = (left - effort.poll()) / Math.max(servers.size() - tries + 1, 1); // the others have to get their turn
			Reply reply = transport.send(server, signed(request), Math.min(effort.timeout(), Math.max(left, LEAST_TRY)) + effort.poll());
			if (waiting == null) giveUp += Math.min(Clock.now() - sent, effort.poll());
			unknown |= reply instanceof Reply.Answer answer && answer.repeated();
			Doubt doubt = judge(server, reply);
			if (doubt == null) {
				right.add(server);
				return answer((Reply.Answer) reply, sent, unknown, server);
			}
			LOG.log(System.Logger.Level.DEBUG, doubt.why);
			// What went wrong before says more than that the time is over.
			boolean isCutOff = reply instanceof Reply.None && Clock.now() >= giveUp;
			if (!isCutOff || !failed.containsKey(server)) failed.put(server, doubt);
			unknown |= doubt.unknown;
			if (first == at) first = (at + 1) % servers.size();

			wanted = Math.max(wanted, doubt.pause);
			double delay = doubt.everywhere ? doubt.pause : 0;
			boolean isAsked = wanted > 0;
			if (tries % servers.size() == 0) {
				delay = Math.max(wanted, pause * (1 + ThreadLocalRandom.current().nextDouble()) / 2);
				wanted = 0;
				pause = Math.min(2 * pause, effort.backoff());
			}
			if (effort.backoff() < Effort.LONGEST_PAUSE) delay = Math.min(delay, effort.backoff());
			if (tries >= servers.size() || doubt.everywhere) {
				double time = Math.min(giveUp, askAgainUntil(failed, effort)) - Clock.now();
				// The last try comes when the wait is nearly over.
				if (waiting != null && !isAsked && time > 2 * LEAST_TRY) delay = Math.min(delay, time - LEAST_TRY);
				if (delay >= time || isHopeless(failed)) throw unavailable(failed, unknown);
			}
			sleep(delay);
		}
	}

	/** Sends what tells the truth about one server, and does not try again. */
	Reply ask(Endpoint server, Request request, double within) throws InterruptedException {
		return transport.send(server, signed(request), within);
	}

	/** Lets another server be asked first. */
	void leave(Endpoint server) {
		first = (settings.servers().indexOf(server) + 1) % settings.servers().size();
	}

	Request signed(Request request) {
		String key = settings.apiKey().get();
		return key.isEmpty() ? request : request.with("Authorization", "Bearer " + key);
	}

	/** Sleeps by the clock of leases. */
	static void sleep(double seconds) throws InterruptedException {
		double end = Clock.now() + seconds;
		for (double left = seconds; left > 0; left = end - Clock.now()) Thread.sleep((long) Math.ceil(Math.min(left, 2) * 1000));
	}

	private static Answer answer(Reply.Answer reply, double sent, boolean repeated, Endpoint from) {
		Members members = reply.members();
		if (reply.status() < 300) return new Answer(members, null, sent, repeated, from, reply.stream());
		Problem problem = Problem.of(reply);
		// What servers written in Go, and nginx, answer to HTTP where they speak HTTPS.
		boolean wantsHttps = reply.status() == 400 && members.all().isEmpty() && !from.secure() && reply.body().contains("HTTPS");
		if (wantsHttps) problem = new Problem(400, "", problem.title(), Trouble.speaksHttps(from), Map.of());
		return new Answer(members, problem, sent, repeated, from, null);
	}

	/** Returns null for an answer, and else why there is doubt. */
	private static Doubt judge(Endpoint server, Reply reply) {
		if (reply instanceof Reply.None none) return new Doubt(none.why(), null, none.sent(), 0, false, none.sent(), none.hopeless());
		Reply.Answer answer = (Reply.Answer) reply;
		if (REPEATABLE.contains(answer.status())) {
			Problem problem = Problem.of(answer);
			boolean nothingHappened = HARMLESS.contains(problem.code()) || problem.code().startsWith("too_m");
			boolean everywhere = answer.status() == 429 || answer.status() == 507;
			return new Doubt(problem.toString(), problem, !nothingHappened, answer.retryAfter(), everywhere, true, false);
		}
		if (answer.status() >= 300 || answer.stream() != null || !answer.members().all().isEmpty()) return null;
		return new Doubt("the answer of " + server + " is not one of DoubleDutch", null, true, 0, false, true, false);
	}

	/** Who does not want to wait does not wait for a server that is not there. One that is there and cannot do it now has the time for an answer. */
	private static double askAgainUntil(Map<Endpoint, Doubt> failed, Effort effort) {
		Effort.Waiting waiting = effort.waiting();
		if (waiting == null) return Double.POSITIVE_INFINITY;
		boolean isThere = failed.values().stream().anyMatch(Doubt::isThere);
		return isThere ? Math.max(waiting.over(), waiting.began() + effort.timeout()) : waiting.over();
	}

	/** Whether all addresses are wrong, and none was right before. */
	private boolean isHopeless(Map<Endpoint, Doubt> failed) {
		return settings.servers().stream().allMatch(server -> failed.containsKey(server) && failed.get(server).hopeless && !right.contains(server));
	}

	private static UnavailableException unavailable(Map<Endpoint, Doubt> failed, boolean unknown) {
		String why = failed.values().stream().map(Doubt::why).distinct().collect(Collectors.joining("; "));
		Problem problem = failed.values().stream().map(Doubt::problem).filter(p -> p != null).reduce((one, next) -> next).orElse(null);
		return unknown ? new UnknownOutcomeException(why, problem) : new UnavailableException(why, problem);
	}
}
