package io.github.doubledutch.spring;

import io.github.doubledutch.ClusterLock;
import io.github.doubledutch.DoubleDutch;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import org.springframework.integration.support.locks.DistributedLock;
import org.springframework.integration.support.locks.RenewableLockRegistry;

/**
 * A Spring Integration {@code LockRegistry} backed by DoubleDutch, for aggregators and other
 * components. Locks are reentrant. They are renewed for as long as they are held, without a
 * {@code TaskScheduler}.
 *
 * <p>For leader election, use {@link DoubleDutch#lead}. Spring's
 * {@code LockRegistryLeaderInitiator} takes an ordinary lock, so the server's findings report a
 * healthy leader with the error "Held too long".
 *
 * <p>{@code unlock} throws a {@link io.github.doubledutch.LeaseLostException} if the lock was lost.
 * Inside a transaction, an acquire that is not reentrant throws an {@link IllegalStateException}; see
 * {@link #allowInTransaction}.
 */
public final class DoubleDutchLockRegistry implements RenewableLockRegistry<DistributedLock> {
	private final DoubleDutch dd;
	private final String prefix;
	private final Duration ttl;
	private final boolean allowsTransaction;

	/**
	 * Creates a registry.
	 *
	 * @param prefix prepended to each key to form the lock's name, such as {@code orders/}
	 * @param ttl how long other clients wait if this process dies
	 */
	public DoubleDutchLockRegistry(DoubleDutch dd, String prefix, Duration ttl) {
		this(dd, prefix, ttl, false);
	}

	private DoubleDutchLockRegistry(DoubleDutch dd, String prefix, Duration ttl,
			boolean allowsTransaction) {
		this.dd = dd;
		this.prefix = prefix;
		this.ttl = ttl;
		this.allowsTransaction = allowsTransaction;
	}

	/**
	 * Returns a registry of the same locks, which can be acquired inside a transaction. This registry
	 * does not change. See {@link io.github.doubledutch.LockRequest#allowInTransaction} for when that
	 * is safe.
	 */
	public DoubleDutchLockRegistry allowInTransaction() {
		return new DoubleDutchLockRegistry(dd, prefix, ttl, true);
	}

	/** Returns the lock whose name is the prefix followed by {@code lockKey.toString()}. */
	@Override
	public DistributedLock obtain(Object lockKey) {
		String name = name(lockKey);
		return new Adapter(this, name, asLock(name, ttl));
	}

	private ClusterLock asLock(String name, Duration lockTtl) {
		ClusterLock lock = dd.asLock(name, lockTtl);
		return allowsTransaction ? lock.allowInTransaction() : lock;
	}

	private String name(Object lockKey) {
		if (lockKey == null) throw new IllegalArgumentException("lockKey must not be null");
		return prefix + lockKey;
	}

	/** Renews a lock that this thread holds with the registry's TTL. Renewal is also automatic. */
	@Override
	public void renewLock(Object lockKey) {
		renewLock(lockKey, ttl);
	}

	/** Renews a lock that this thread holds with a new TTL. */
	@Override
	public void renewLock(Object lockKey, Duration lockTtl) {
		dd.asLock(name(lockKey)).lease().renew(lockTtl);
	}

	private record Adapter(DoubleDutchLockRegistry registry, String name, ClusterLock delegate)
			implements DistributedLock {
		@Override
		public void lock() {
			delegate.lock();
		}

		@Override
		public void lock(Duration lockTtl) {
			registry.asLock(name, lockTtl).lock();
		}

		@Override
		public void lockInterruptibly() throws InterruptedException {
			delegate.lockInterruptibly();
		}

		@Override
		public boolean tryLock() {
			return delegate.tryLock();
		}

		@Override
		public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
			return delegate.tryLock(time, unit);
		}

		@Override
		public boolean tryLock(Duration time, Duration lockTtl) throws InterruptedException {
			return registry.asLock(name, lockTtl)
					.tryLock(TimeUnit.NANOSECONDS.convert(time), TimeUnit.NANOSECONDS);
		}

		@Override
		public void unlock() {
			delegate.unlock();
		}

		@Override
		public Condition newCondition() {
			return delegate.newCondition();
		}
	}
}
