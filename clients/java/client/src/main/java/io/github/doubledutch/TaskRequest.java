package io.github.doubledutch;

import java.time.Duration;
import java.time.ZoneId;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/**
 * Says how often and when a task is done, until {@link #once} does it, or waits for somebody else who does:
 *
 * <pre>{@code
 * dd.task("nightly report").cron("30 2 * * *", ZoneId.of("Europe/Zurich")).maxAttempts(3).once(this::report);
 * }</pre>
 *
 * <p>It can be used again. It is for one thread at a time.
 */
public final class TaskRequest {
	private final ClientContext context;
	private final String name;
	private final Map<String, Object> options = new HashMap<>();
	private double ttl;
	private double wait = Double.POSITIVE_INFINITY;
	private double startWithin = Double.POSITIVE_INFINITY;

	TaskRequest(ClientContext context, String name) {
		this.context = context;
		this.name = name;
		ttl = context.settings().ttl();
	}

	/** Keeps the record for so long when the task is over. As long as it is there, the task is not done again. Otherwise it stays for good. */
	public TaskRequest keep(Duration time) {
		return option("keep", Seconds.of("keep", time));
	}

	/** Says how often it is tried, over all machines. Attempts whose machine was lost count. Otherwise it is tried until it is done. */
	public TaskRequest maxAttempts(int number) {
		return option("max_attempts", number);
	}

	/** Lets so much time pass between a failed attempt and the next. */
	public TaskRequest retryDelay(Duration time) {
		return option("retry_delay", Seconds.of("retryDelay", time));
	}

	/**
	 * For what must rather not be done than be done twice. If its machine is lost, or the work throws, nobody tries again until a person has settled the
	 * task, unless the work throws a {@link NotDoneException}.
	 */
	public TaskRequest atMostOnce() {
		return option("at_most_once", true);
	}

	/** Has it done once in each slot of this length, counted from the beginning of 1970, UTC. */
	public TaskRequest every(Duration interval) {
		return option("every", Seconds.positive("every", interval));
	}

	/** Has it done once after each time of a cron expression with five fields. */
	public TaskRequest cron(String expression, ZoneId zone) {
		return option("cron", expression).option("zone", zone.getId().equals("Z") ? "UTC" : zone.getId());
	}

	/** Lets so much time pass between the end of a run and the beginning of the next. */
	public TaskRequest atLeast(Duration time) {
		return option("at_least", Seconds.of("atLeast", time));
	}

	/**
	 * Leaves out a run that would begin later than this after its slot. Otherwise a run that was missed is made up for until the next slot begins; but the
	 * first run of a {@code cron} task is left out after a minute.
	 */
	public TaskRequest startWithin(Duration time) {
		startWithin = Seconds.of("startWithin", time);
		return this;
	}

	/** Says how long the claim of a machine lasts that fell silent. */
	public TaskRequest ttl(Duration duration) {
		ttl = Seconds.positive("ttl", duration);
		return this;
	}

	/** Says why, for people who look. */
	public TaskRequest metadata(String text) {
		return option("metadata", text);
	}

	/** Waits for so long at most while somebody else does it. Then there is a {@link TaskBusyException}. */
	public TaskRequest waitAtMost(Duration time) {
		wait = Seconds.of("wait", time);
		return this;
	}

	private TaskRequest option(String field, Object value) {
		options.put(field, value);
		return this;
	}

	/**
	 * Does the work, or waits until somebody else has done it, and returns what came of it in either case.
	 *
	 * @throws E if the work does; then the attempt has failed, and the next who waits may try
	 * @throws TaskBusyException if the wait is over
	 * @throws TaskFailedException if there is no attempt left
	 * @throws TaskUnknownException if it may be done only once, and its machine was lost
	 * @throws LeaseLostException if the claim was lost meanwhile: somebody else may do it again
	 * @throws ResultNotKeptException if the work is done, and its result is not JSON, or too long
	 */
	public <E extends Exception> Done once(Work<E> work) throws E {
		return task().once(work);
	}

	/** The same for work without a result. */
	public <E extends Exception> Done once(Work.Plain<E> work) throws E {
		return once(claim -> {
			work.run();
			return null;
		});
	}

	/** Does what {@link #once(Work)} does, in the background. */
	public CompletableFuture<Done> onceAsync(Work<?> work) {
		TaskRunner task = task();
		return Background.start(() -> task.once(work), done -> {});
	}

	private TaskRunner task() {
		if (startWithin < Double.POSITIVE_INFINITY && !options.containsKey("every") && !options.containsKey("cron")) {
			throw new IllegalArgumentException("startWithin needs a schedule: every or cron");
		}
		return new TaskRunner(context, Target.task(name, Map.copyOf(options)), Map.of("ttl", ttl, "owner", context.settings().owner()), ttl, wait, startWithin);
	}
}
