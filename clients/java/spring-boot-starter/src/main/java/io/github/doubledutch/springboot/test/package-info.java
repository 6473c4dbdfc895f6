/**
 * Runs a Spring Boot test against a real server, which needs the artifact {@code doubledutch-ddtest}. In a test
 * that names no server, the client's calls fail as unavailable.
 */
package io.github.doubledutch.springboot.test;
