package io.github.doubledutch.transport;

/**
 * How urgently a request needs a connection when it has to wait in a {@link ConnectionQueue}.
 * Renewals go first, and then releases. The last three lanes take turns, so that hundreds of
 * waiters cannot starve a try-lock, or the other way round.
 */
public enum Lane {
	/** Never queues. This is for plain HTTP, and for checks of one server with a short timeout. */
	IMMEDIATE,
	/** Never queues either, and uses the keeper's own connections. */
	KEEPER,
	/** A renewal by a single route, such as that of a late grant, whose delay could cost a lease. */
	RENEWAL,
	/** A release, a handover or a task's final report, for which other clients may be waiting. */
	RELEASE,
	/** A further request of an operation that the server has accepted, such as a waiter's poll. */
	ESTABLISHED,
	/** The first poll of an acquire whose wait is longer than one try timeout. */
	NEW_WAITER,
	/** Any other request, such as a try-lock. */
	OTHER
}
