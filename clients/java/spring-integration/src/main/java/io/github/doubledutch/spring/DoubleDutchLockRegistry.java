package io.github.doubledutch.spring;

import io.github.doubledutch.ClusterLock;
import io.github.doubledutch.DoubleDutch;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import org.springframework.integration.support.locks.DistributedLock;
import org.springframework.integration.support.locks.RenewableLockRegistry;

/**
 * Has the components of Spring Integration lock at DoubleDutch: aggregators, leader initiators, and whatever else takes a {@code LockRegistry}. A thread
 * that holds a lock can take it again. Locks are renewed for as long as they are held, without a {@code TaskScheduler}.
 *
 * <p>If a lock was lost before {@code unlock}, that throws a {@link io.github.doubledutch.LeaseLostException}.
 */
public final class DoubleDutchLockRegistry implements RenewableLockRegistry<DistributedLock> {
	private final DoubleDutch dd;
	private final String prefix;
	private final Duration ttl;

	/**
	 * @param prefix stands before the key in the name of each lock, such as {@code orders/}
	 * @param ttl how long others wait if this program dies
	 */
	public DoubleDutchLockRegistry(DoubleDutch dd, String prefix, Duration ttl) {
		this.dd = dd;
		this.prefix = prefix;
		this.ttl = ttl;
	}

	/** Returns the lock whose name is the prefix and the key as a text. */
	@Override
	public DistributedLock obtain(Object lockKey) {
		return new Adapter(dd, prefix + lockKey, dd.asLock(prefix + lockKey, ttl));
	}

	/** Lets the lifetime of a lock begin anew that this thread holds. There is no need for it. */
	@Override
	public void renewLock(Object lockKey) {
		renewLock(lockKey, ttl);
	}

	/** Gives a lock that this thread holds another lifetime, for which others wait if this program dies. */
	@Override
	public void renewLock(Object lockKey, Duration lockTtl) {
		dd.asLock(prefix + lockKey).lease().renew(lockTtl);
	}

	private record Adapter(DoubleDutch dd, String name, ClusterLock delegate) implements DistributedLock {
		@Override
		public void lock() {
			delegate.lock();
		}

		@Override
		public void lock(Duration lockTtl) {
			dd.asLock(name, lockTtl).lock();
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
			return dd.asLock(name, lockTtl).tryLock(time.toMillis(), TimeUnit.MILLISECONDS);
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
