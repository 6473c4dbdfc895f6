package io.github.doubledutch.shedlock;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Lease;
import io.github.doubledutch.LeaseLostException;
import java.time.Duration;
import java.util.Optional;
import net.javacrumbs.shedlock.core.AbstractSimpleLock;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * Lets ShedLock lock at DoubleDutch. A lock has the name that ShedLock gives it, lasts for {@code lockAtMostFor}, and is not renewed, unless you use
 * ShedLock's {@code KeepAliveLockProvider}. No clock of your machines matters.
 *
 * <pre>{@code
 * @Bean
 * LockProvider lockProvider() {
 *     return new DoubleDutchLockProvider(DoubleDutch.connect("http://127.0.0.1:7333"));
 * }
 * }</pre>
 */
public final class DoubleDutchLockProvider implements ExtensibleLockProvider {
	private static final System.Logger LOG = System.getLogger(DoubleDutchLockProvider.class.getName());
	private static final ThreadLocal<Lease> CURRENT = new ThreadLocal<>();
	private static final Duration MIN_TTL = Duration.ofMillis(1);

	private final DoubleDutch dd;

	public DoubleDutchLockProvider(DoubleDutch dd) {
		this.dd = dd;
	}

	/**
	 * Returns the lease under which the method of this thread runs, for its fencing token. ShedLock has no word for it.
	 *
	 * @throws IllegalStateException if the thread runs under no lock of this provider
	 */
	public static Lease lease() {
		Lease lease = CURRENT.get();
		if (lease == null) throw new IllegalStateException("this thread runs under no lock of DoubleDutchLockProvider");
		return lease;
	}

	@Override
	public Optional<SimpleLock> lock(LockConfiguration config) {
		Optional<Lease> lease = dd.request(config.getName()).ttl(ttlOf(config)).withoutRenewal().tryLock();
		lease.ifPresent(CURRENT::set);
		return lease.map(acquired -> new Lock(config, acquired));
	}

	private static Duration ttlOf(LockConfiguration config) {
		return config.getLockAtMostFor().compareTo(MIN_TTL) < 0 ? MIN_TTL : config.getLockAtMostFor();
	}

	private static final class Lock extends AbstractSimpleLock {
		private final Lease lease;

		Lock(LockConfiguration config, Lease lease) {
			super(config);
			this.lease = lease;
		}

		@Override
		protected void doUnlock() {
			CURRENT.remove();
			Duration remaining = Duration.between(ClockProvider.now(), lockConfiguration.getLockAtLeastUntil());
			try {
				if (remaining.compareTo(MIN_TTL) < 0) lease.close();
				else lease.closeLater(remaining);
			} catch (LeaseLostException e) {
				LOG.log(System.Logger.Level.WARNING, "it took longer than lockAtMostFor, so that another machine may have run it as well: " + e.getMessage());
			}
		}

		@Override
		protected Optional<SimpleLock> doExtend(LockConfiguration config) {
			try {
				lease.renew(ttlOf(config));
				return Optional.of(new Lock(config, lease));
			} catch (LeaseLostException e) {
				return Optional.empty();
			}
		}
	}
}
