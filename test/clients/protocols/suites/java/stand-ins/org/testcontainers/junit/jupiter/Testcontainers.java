package org.testcontainers.junit.jupiter;

/** Marks a test that finds its server running. */
public @interface Testcontainers {
	boolean disabledWithoutDocker() default false;
}
