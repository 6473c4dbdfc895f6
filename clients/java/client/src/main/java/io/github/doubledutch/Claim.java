package io.github.doubledutch;

import io.github.doubledutch.values.Names;
import io.github.doubledutch.wire.JsonObject;
import io.github.doubledutch.wire.Request;
import java.time.Instant;
import java.util.HashMap;
import java.util.Map;

/** The permission to work on a task, while it lasts. */
public final class Claim extends Kept {
	private final String name;
	private final String key;
	private final JsonObject grant;

	Claim(ClientContext context, Target target, Acquisition.Grant granted) {
		super(context, "the claim on the task " + Names.quote(target.names().get(0)), granted.validity(), null, target.renewal(), Map.of("key", granted.key()));
		name = target.names().get(0);
		key = granted.key();
		grant = granted.body();
	}

	/** Returns the name of the task. */
	public String name() {
		return name;
	}

	/** Returns the fencing token of this attempt, greater than that of all before. */
	public long token() {
		return grant.integer("token");
	}

	/** Returns which attempt it is, from 1 on. */
	public int attempt() {
		return (int) grant.integer("attempt");
	}

	/** Returns when the slot of the schedule began, or null if there is no schedule. */
	public Instant slot() {
		return grant.object("slot").time("start");
	}

	/**
	 * Says how far the work is, for people who look, and renews the claim.
	 *
	 * @throws LeaseLostException if the claim is lost
	 */
	public void progress(String text) {
		check();
		ClientContext.interruptibly(() -> renewer.renewNow(new HashMap<>(Map.of("key", key, "progress", TaskRunner.clip(text)))));
		check();
	}

	/** Reports how the attempt ended, while the claim is still renewed. */
	Response report(String action, String field, String text) {
		return send(Request.post("/v1/tasks/" + Names.segment(name) + "/" + action, Map.of("key", key, field, text)));
	}

	/** Gives the claim back as one that was lost. */
	void abandon() {
		send(Acquisition.release(key));
	}

	private Response send(Request request) {
		return Background.runUninterruptibly(() -> context.api().call(request, context.api().defaultPolicy()));
	}
}
