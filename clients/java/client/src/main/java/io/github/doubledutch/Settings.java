package io.github.doubledutch;

import io.github.doubledutch.values.Endpoint;
import java.util.List;
import java.util.function.Supplier;

/**
 * How a client behaves. Times are seconds.
 *
 * @param apiKey returns the key for the next request; empty: none
 * @param margin not a number: it depends on the ttl
 */
record Settings(List<Endpoint> servers, Supplier<String> apiKey, String owner, double ttl, double patience, double tryTimeout, double margin) {
	double marginOf(double leaseTtl) {
		return Double.isNaN(margin) ? Math.min(0.5, leaseTtl / 20) : margin;
	}
}
