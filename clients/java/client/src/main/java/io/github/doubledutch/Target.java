package io.github.doubledutch;

import io.github.doubledutch.values.Names;
import java.util.List;
import java.util.Map;

/**
 * What an acquire is about: a lock, a set of locks, or a task.
 *
 * @param path where it is asked for
 * @param renewal where it is renewed
 * @param options what says more about it
 */
record Target(String path, String renewal, Map<String, ?> options, List<String> names, boolean isTask) {
	static Target lock(String name, Map<String, ?> options) {
		String path = "/v1/locks/" + Names.segment(name);
		return new Target(path, path + "/renew", options, List.of(name), false);
	}

	static Target set(List<String> names, Map<String, ?> options) {
		names.forEach(Names::check);
		return new Target("/v1/locks", "/v1/holds/renew", options, names, false);
	}

	static Target task(String name, Map<String, ?> options) {
		String path = "/v1/tasks/" + Names.segment(name);
		return new Target(path, path + "/renew", options, List.of(name), true);
	}
}
