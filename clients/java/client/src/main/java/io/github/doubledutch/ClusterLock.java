package io.github.doubledutch;

import io.github.doubledutch.wire.SystemClock;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A lock of the cluster as Java's own: see {@link DoubleDutch#asLock}. The threads of this client agree among themselves first, so that one of them
 * stands in the queue at a time.
 */
public final class ClusterLock implements Lock {
	/** What the threads of a client share that use a lock. It is there while one of them uses it. */
	static final class LocalState {
		final ReentrantLock mutex = new ReentrantLock(true);
		int users; // guarded by the map that it is in
		Lease lease; // guarded by the mutex
	}

	private final DoubleDutch dd;
	private final Map<String, LocalState> locals;
	private final String name;
	private final Duration ttl;

	ClusterLock(DoubleDutch dd, Map<String, LocalState> locals, String name, Duration ttl) {
		this.dd = dd;
		this.locals = locals;
		this.name = name;
		this.ttl = ttl;
	}

	private LocalState retain() {
		return locals.compute(name, (key, existing) -> {
			LocalState local = existing == null ? new LocalState() : existing;
			local.users++;
			return local;
		});
	}

	private void unretain() {
		locals.computeIfPresent(name, (key, local) -> --local.users == 0 ? null : local);
	}

	private interface Acquirer {
		Lease acquireRemote() throws InterruptedException;
	}

	/** Takes the lock for a thread that has the mutex, unless it has it already. Returns whether it has it then. */
	private boolean acquireRemote(LocalState local, Acquirer acquirer) throws InterruptedException {
		boolean isAcquired = false;
		try {
			if (local.mutex.getHoldCount() == 1) local.lease = acquirer.acquireRemote();
			else local.lease.check();
			isAcquired = local.lease != null;
		} finally {
			if (!isAcquired) {
				local.mutex.unlock();
				unretain();
			}
		}
		return isAcquired;
	}

	/** Waits for the lock as long as it takes, also if the thread is interrupted. */
	@Override
	public void lock() {
		LocalState local = retain();
		local.mutex.lock();
		ClientContext.interruptibly(() -> acquireRemote(local, () -> Background.runUninterruptibly(request().plan(Double.POSITIVE_INFINITY)::acquire)));
	}

	@Override
	public void lockInterruptibly() throws InterruptedException {
		tryLock(Double.POSITIVE_INFINITY);
	}

	@Override
	public boolean tryLock() {
		LocalState local = retain();
		if (local.mutex.tryLock()) return ClientContext.interruptibly(() -> acquireRemote(local, () -> request().plan(0).attempt().orElse(null)));
		unretain();
		return false;
	}

	@Override
	public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
		return tryLock(Math.max(unit.toNanos(time) / 1e9, 0));
	}

	private boolean tryLock(double seconds) throws InterruptedException {
		double deadline = SystemClock.now() + seconds;
		LocalState local = retain();
		boolean hasMutex = false;
		try {
			hasMutex = local.mutex.tryLock((long) (Math.min(seconds, 9e9) * 1e9), TimeUnit.NANOSECONDS);
		} finally {
			if (!hasMutex) unretain();
		}
		return hasMutex && acquireRemote(local, () -> request().plan(Math.max(deadline - SystemClock.now(), 0)).attempt().orElse(null));
	}

	private LockRequest request() {
		return dd.request(name).ttl(ttl);
	}

	/**
	 * Releases the lock if this thread has released it as often as it took it.
	 *
	 * @throws IllegalMonitorStateException if this thread does not hold it
	 * @throws LeaseLostException if it was lost before: then what was done under the lock may have been done beside somebody else
	 */
	@Override
	public void unlock() {
		LocalState local = heldState();
		Lease lease = local.lease;
		boolean isLast = local.mutex.getHoldCount() == 1;
		try {
			if (isLast) lease.close();
		} finally {
			if (isLast) local.lease = null;
			local.mutex.unlock();
			unretain();
		}
	}

	/**
	 * Returns the lease by which this thread holds the lock, for its fencing token.
	 *
	 * @throws IllegalMonitorStateException if this thread does not hold it
	 */
	public Lease lease() {
		return heldState().lease;
	}

	private LocalState heldState() {
		LocalState local = locals.get(name);
		if (local == null || !local.mutex.isHeldByCurrentThread()) throw new IllegalMonitorStateException("this thread does not hold the lock " + name);
		return local;
	}

	/** Returns whether this thread holds the lock. */
	public boolean isHeldByCurrentThread() {
		LocalState local = locals.get(name);
		return local != null && local.mutex.isHeldByCurrentThread();
	}

	/** Throws an {@link UnsupportedOperationException}: conditions do not reach other machines. */
	@Override
	public Condition newCondition() {
		throw new UnsupportedOperationException("a lock of a cluster has no conditions");
	}

	@Override
	public String toString() {
		return "the lock " + name;
	}
}
