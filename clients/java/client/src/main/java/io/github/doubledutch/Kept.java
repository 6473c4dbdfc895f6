package io.github.doubledutch;

import io.github.doubledutch.wire.Request;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;

/**
 * Something that is yours until you release it or lose it: a {@link Lease}, a {@link Session} or a {@link Claim}. The client renews it in the
 * background. Safe for concurrent use.
 *
 * <p>You lose it if no renewal succeeds in time, if an operator breaks it, or if the machine is suspended for too long. The client knows it before
 * anybody else can have the lock, provided that the clocks of client and server run at rates that differ by less than 1 %. What was lost never comes
 * back.
 */
public abstract sealed class Kept permits Lease, Session, Claim {
	final ClientContext context;
	final Renewer renewer;
	private final String description;
	private final Validity validity;
	/** What it lives by, or null. */
	private final Kept parent;
	private final AtomicBoolean released = new AtomicBoolean();

	/** @param renewal where it is renewed, with the body */
	Kept(ClientContext context, String description, Validity validity, Kept parent, String renewal, Map<String, ?> body) {
		this.context = context;
		this.description = description;
		this.validity = validity;
		this.parent = parent;
		renewer = new Renewer(context.api(), validity, renewal, body, this::afterRenewal);
	}

	/** Counts on it from now on. */
	final void start(boolean renews, boolean outlivesProcess) {
		context.held().add(this);
		renewer.onLost(reason -> context.held().remove(this));
		if (parent != null) return; // which renews for both
		renewer.start(renews);
		if (!outlivesProcess) ShutdownHook.register(renewer);
	}

	/** Is called after each renewal. */
	void afterRenewal() {}

	final LeaseLostException lossReason() {
		LeaseLostException reason = parent == null ? null : parent.lossReason();
		return reason == null ? validity.lost() : reason;
	}

	private boolean isReleased() {
		return released.get() || parent != null && parent.isReleased();
	}

	/** Returns whether you can rely on it at this moment. It asks nobody. */
	public final boolean isHeld() {
		return lossReason() == null && !isReleased();
	}

	/** Returns for how long you can rely on it even if no further renewal succeeds. It is zero if it is lost or released. */
	public final Duration remaining() {
		if (!isHeld()) return Duration.ZERO;
		return parent == null ? Seconds.duration(validity.remaining()) : parent.remaining();
	}

	/**
	 * Does nothing if you can rely on it at this moment. It asks nobody: call it before each step that needs the lock.
	 *
	 * @throws LeaseLostException if it is lost or released
	 */
	public final void check() {
		LeaseLostException reason = lossReason();
		if (reason != null) throw reason.copy();
		if (isReleased()) throw new LeaseLostException(description + " was released", null);
	}

	/**
	 * Has {@code listener} called, in another thread, when it is lost, or at once if it is lost already. A release is no loss. To stop a thread that
	 * works under a lock: {@code lease.onLost(why -> worker.interrupt())}.
	 */
	public final void onLost(Consumer<LeaseLostException> listener) {
		renewer.onLost(listener);
	}

	final void lose(Problem problem) {
		renewer.lose(validity.lostBy(problem));
	}

	/**
	 * Ends it, once, by the first of the requests that the server does not refuse. Returns why it refuses the last one, or null. A server that cannot be
	 * reached is no error: then it ends by itself.
	 */
	final Problem release(List<Request> requests) {
		if (!released.compareAndSet(false, true)) return null;
		LeaseLostException lostEarlier = lossReason();
		double patience = Math.min(context.settings().patience(), Math.max(remainingSeconds(), 1));
		markReleased();
		Problem problem = Background.runUninterruptibly(() -> {
			Problem rejection = null;
			try {
				for (Request request : requests) {
					Response response = context.api().call(request, new RetryPolicy(patience, context.settings().tryTimeout()));
					rejection = response.problem();
					if (rejection == null || rejection.meansLost()) return response.retried() ? null : rejection; // after a repetition, "not held" means that it is done
					ApiClient.LOG.log(System.Logger.Level.WARNING, "a release of " + description + " was refused: " + rejection);
				}
			} catch (UnavailableException e) {
				return null;
			}
			return rejection;
		});
		if (lostEarlier != null) throw lostEarlier.copy();
		if (problem != null && problem.meansLost()) throw new LeaseLostException(description + " was lost before it was released: " + problem, problem);
		return problem;
	}

	private double remainingSeconds() {
		return parent == null ? validity.remaining() : parent.remainingSeconds();
	}

	/** Notes that it has ended. */
	final void markReleased() {
		released.set(true);
		renewer.stop();
		context.held().remove(this);
		ShutdownHook.unregister(renewer);
	}

	/** Names it, without its secret. */
	@Override
	public String toString() {
		return description;
	}
}
