package io.github.doubledutch;

import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;

/**
 * Gives back what a program still has when it ends, by the end of {@code main}, {@link System#exit} or a signal.
 *
 * <p>Java lets all threads go on while it shuts down. If their locks were released then, they would work beside the next holder. So each lock gets a
 * lifetime of {@link #SHUTDOWN_TTL}, is renewed for as long as the process lives, and is free soon after its end.
 */
final class ShutdownHook {
	private ShutdownHook() {}

	/** Seconds after which others can have what a program held that has ended. */
	static final double SHUTDOWN_TTL = 3;
	/** Seconds by which the end of a program is held up at most. */
	private static final long TIMEOUT = 1;

	/** Something that would outlive the program. */
	interface Resource {
		void onShutdown() throws InterruptedException;
	}

	private static final Set<Resource> RESOURCES = ConcurrentHashMap.newKeySet();

	static {
		try {
			Runtime.getRuntime().addShutdownHook(new Thread(ShutdownHook::run, "doubledutch-shutdown"));
		} catch (IllegalStateException e) {
			ApiClient.LOG.log(System.Logger.Level.DEBUG, "the program ends already: what it acquires lasts for its ttl");
		}
	}

	static void register(Resource resource) {
		RESOURCES.add(resource);
	}

	static void unregister(Resource resource) {
		RESOURCES.remove(resource);
	}

	private static void run() {
		List<CompletableFuture<Object>> all = RESOURCES.stream().map(resource -> Background.start(() -> {
			resource.onShutdown();
			return null;
		}, nothing -> {})).toList();
		try {
			CompletableFuture.allOf(all.toArray(CompletableFuture[]::new)).get(TIMEOUT, TimeUnit.SECONDS);
		} catch (Exception e) { // then it lasts for its ttl
			ApiClient.LOG.log(System.Logger.Level.DEBUG, "not everything was given back", e);
		}
	}
}
