package io.github.doubledutch.springboot;

import java.util.Set;
import org.springframework.transaction.support.ResourceHolderSupport;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/**
 * Detects an entity manager that outlives the thread's transactions, and would give a locked method stale
 * entities. {@link LockedMethods} rejects Spring Boot's own at the start. An application's filter or interceptor
 * need not be a bean, and may apply to only some requests, so only a call can find that.
 */
final class OpenInView {
	private static final boolean HAS_TRANSACTIONS = ClassUtils.isPresent(
			"org.springframework.transaction.support.TransactionSynchronizationManager", OpenInView.class.getClassLoader());
	private static final Set<String> ENTITY_MANAGER_HOLDER = Set.of("org.springframework.orm.jpa.EntityManagerHolder");

	private OpenInView() {}

	static boolean isActive() {
		if (!HAS_TRANSACTIONS) return false;

		for (Object resource : TransactionSynchronizationManager.getResourceMap().values()) {
			// A synchronized one belongs to a transaction, or to a scope such as SUPPORTS. No new transaction reuses it.
			if (resource instanceof ResourceHolderSupport holder && !holder.isSynchronizedWithTransaction()
					&& TypeNames.isSubtype(holder.getClass(), ENTITY_MANAGER_HOLDER)) {
				return true;
			}
		}
		return false;
	}
}
