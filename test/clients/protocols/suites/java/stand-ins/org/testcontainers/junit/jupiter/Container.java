package org.testcontainers.junit.jupiter;

/** Marks what stands in for a container. */
public @interface Container {}
