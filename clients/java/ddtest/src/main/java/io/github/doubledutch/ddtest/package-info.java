/**
 * Runs a real DoubleDutch server in a test and injects faults. See
 * {@link io.github.doubledutch.ddtest.TestServer}.
 */
package io.github.doubledutch.ddtest;
