/**
 * HTTP transport, JSON and the clock. Nothing here knows about locks.
 *
 * <p>This package is internal and may change.
 */
package io.github.doubledutch.transport;
