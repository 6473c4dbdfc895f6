package net.javacrumbs.shedlock.provider.redis.testsupport;

import org.testcontainers.containers.GenericContainer;

/** Stands in for the container of ShedLock's tests. */
public class RedisContainer extends GenericContainer<RedisContainer> {
	public static final int PORT = 6379;
	public static final String ENV = "test";

	public RedisContainer(int port) {
		super("");
	}
}
