package io.github.doubledutch.springboot;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Lease;
import java.util.function.Supplier;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.support.AopUtils;

/** Holds the lock around each call of a method with {@link WithLock}. */
final class LockInterceptor implements MethodInterceptor {
	private final LockedMethods methods;
	private final Supplier<DoubleDutch> client;

	/** @param client is asked at each call. Spring creates the interceptor before any ordinary bean */
	LockInterceptor(LockedMethods methods, Supplier<DoubleDutch> client) {
		this.methods = methods;
		this.client = client;
	}

	@Override
	public Object invoke(MethodInvocation call) throws Throwable {
		LockedMethod method = methods.find(call.getMethod(), AopUtils.getTargetClass(call.getThis()));
		String name = method.lockName(call.getArguments());

		for (Lease held : CurrentLock.leases()) {
			if (held.name().equals(name)) {
				held.check();
				return CurrentLock.proceed(call, held);
			}
		}

		if (OpenInView.isActive()) {
			throw new IllegalStateException("cannot lock \"" + name + "\" with @WithLock: this thread has an open"
					+ " EntityManager, so the method would get the entities from before the lock, and lose updates;"
					+ " exclude this request from the OpenEntityManagerInViewFilter or interceptor");
		}

		try (Lease lease = client.get().request(name).waitAtMost(method.maxWait()).lock()) {
			return CurrentLock.proceed(call, lease);
		}
	}
}
