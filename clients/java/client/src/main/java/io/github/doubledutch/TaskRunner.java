package io.github.doubledutch;

import io.github.doubledutch.values.Names;
import io.github.doubledutch.wire.SystemClock;
import io.github.doubledutch.wire.Json;
import io.github.doubledutch.wire.JsonObject;
import io.github.doubledutch.wire.Request;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.Map;

/** A task that this program and others want done once. */
record TaskRunner(ClientContext context, Target target, Map<String, ?> common, double ttl, double patience, double startWithin) {
	/** Bytes of a result, an error or a progress. */
	private static final int MAX_TEXT_BYTES = 16 << 10;
	/** How the result begins that tells that a run was left out, of all clients. What work returns is JSON, and begins otherwise. */
	private static final String SKIPPED_PREFIX = "not run: the run of ";
	/** How late, in seconds, the first run of a cron task may begin. */
	private static final double FIRST_RUN_START_WITHIN = 60;

	<E extends Exception> Done once(Work<E> work) throws E {
		double maxDelay = ClientContext.interruptibly(this::maxStartDelay);
		Acquisition acquisition = new Acquisition(context, target, common, ttl, patience, context.settings().patience(), null, null, null, true);
		Object outcome = ClientContext.interruptibly(() -> acquisition.run(found -> {
			if (found.validity() == null) return outcome(found.body());
			Claim claim = new Claim(context, target, found);
			claim.start(true, false);
			return claim;
		}));
		if (outcome instanceof Done done) return done;
		Claim claim = (Claim) outcome;
		try {
			// A later attempt is late because of the one before, and not because the task is new.
			String late = skipReason(claim, claim.attempt() == 1 ? maxDelay : startWithin);
			if (late.isEmpty()) return attempt(claim, work);
			report(claim, late);
			return new Done(null, false, claim.attempt(), context.settings().owner(), claim.token(), late);
		} finally {
			claim.markReleased();
		}
	}

	private <E extends Exception> Done attempt(Claim claim, Work<E> work) throws E {
		Object result;
		try {
			result = work.run(claim);
		} catch (Throwable e) {
			fail(claim, e);
			throw e;
		}
		String text = "";
		ResultNotKeptException notStored = null;
		try {
			text = result == null ? "" : Json.write(result);
			int length = text.getBytes(StandardCharsets.UTF_8).length;
			if (length > MAX_TEXT_BYTES) throw new IllegalArgumentException("it has " + length + " bytes as JSON, and at most " + MAX_TEXT_BYTES + " are kept");
		} catch (IllegalArgumentException e) {
			text = "";
			notStored = new ResultNotKeptException("the task is done, but its result is not kept: " + e.getMessage());
		}
		report(claim, text);
		if (notStored != null) throw notStored;
		return new Done(result(text), true, claim.attempt(), context.settings().owner(), claim.token(), "");
	}

	/** Who may try once only and does not know that nothing was done gives the claim back as lost, so that nobody tries before a person has looked. */
	private void fail(Claim claim, Throwable error) {
		try {
			if (target.options().containsKey("at_most_once") && !(error instanceof NotDoneException)) claim.abandon();
			else claim.report("fail", "error", clip(error.toString()));
		} catch (DoubleDutchException e) {
			error.addSuppressed(e); // the error of the work says more
		}
	}

	/** Reports that it is done. */
	private void report(Claim claim, String result) {
		Response response = claim.report("complete", "result", result);
		Problem problem = response.problem();
		if (problem == null) return;
		boolean hasNoRetention = target.options().get("keep") instanceof Double keep && keep == 0;
		if (response.retried() && hasNoRetention && problem.code().equals("not_claimant")) return; // the first time did it, and the record went at once
		if (!problem.meansLost()) throw RefusedException.of(problem);
		throw new LeaseLostException(claim + " was lost before it was reported as done: " + problem, problem);
	}

	private JsonObject fetchState(boolean waits) throws InterruptedException {
		double now = SystemClock.now();
		RetryPolicy policy = waits ? context.api().defaultPolicy() : context.api().defaultPolicy().polling(0, new RetryPolicy.WaitWindow(now, now));
		Response response = context.api().call(Request.get(target.path()), policy);
		return response.problem() == null ? response.body() : response.problem().body();
	}

	/** Returns how late a run may begin. A cron task that nobody has asked for was made after its last time, unless its records are forgotten after a while. */
	private double maxStartDelay() throws InterruptedException {
		Map<String, ?> options = target.options();
		if (startWithin < Double.POSITIVE_INFINITY || !options.containsKey("cron") || options.containsKey("keep")) return startWithin;
		try {
			return fetchState(false).text("code").equals("no_task") ? FIRST_RUN_START_WITHIN : startWithin;
		} catch (UnavailableException e) {
			return startWithin;
		}
	}

	/** Says why the run is to be left out, if it is. If no server tells, it is not: the bound is for runs that were missed, not for servers that are slow. */
	private String skipReason(Claim claim, double maxDelay) {
		if (maxDelay == Double.POSITIVE_INFINITY || claim.slot() == null) return "";
		Instant since;
		try {
			since = Background.runUninterruptibly(() -> fetchState(true)).time("since");
		} catch (UnavailableException e) {
			return "";
		}
		double late = since == null ? 0 : (since.toEpochMilli() - claim.slot().toEpochMilli()) / 1000d;
		if (late <= maxDelay) return "";
		return SKIPPED_PREFIX + claim.slot() + " would begin " + Math.round(late) + " s late, and may be " + maxDelay + " s late";
	}

	/** Returns what came of a task that somebody else has done, or throws why it is not done. */
	private Done outcome(JsonObject m) {
		String what = "the task " + Names.quote(target.names().get(0));
		String owner = m.text("owner").isEmpty() ? "somebody" : m.text("owner");
		switch (m.text("status")) {
			case "done" -> {
				String text = m.text("result");
				boolean isSkipped = text.startsWith(SKIPPED_PREFIX);
				return new Done(isSkipped ? null : result(text), false, (int) m.integer("attempt"), m.text("owner"), m.integer("token"), isSkipped ? text : "");
			}
			case "failed" -> throw new TaskFailedException(what + " has failed, with no attempts left: " + m.text("error"), m.text("error"));
			case "unknown" -> throw new TaskUnknownException(what + " may be done only once, and " + owner + " was lost while doing it");
			case "running" -> throw new TaskBusyException(what + " is being done by " + owner);
			default -> throw new TaskBusyException(what + " cannot be claimed before " + m.number("claimable_in") + " s have passed");
		}
	}

	/** Reads a result. One that is not JSON was reported by another program, and is returned as it is. */
	private static Object result(String text) {
		try {
			return text.isEmpty() ? null : Json.read(text);
		} catch (IllegalArgumentException e) {
			return text;
		}
	}

	/** Makes of a text one that the server takes. A character has at most three bytes for each unit of its length. */
	static String clip(String text) {
		String clean = text.replaceAll("[\\p{Cc}&&[^\\t\\n]]", " ").replaceAll("\\p{Cs}", "\ufffd");
		return clean.length() <= MAX_TEXT_BYTES / 3 ? clean : clean.substring(0, MAX_TEXT_BYTES / 3).replaceFirst("\\p{Cs}$", "");
	}
}
