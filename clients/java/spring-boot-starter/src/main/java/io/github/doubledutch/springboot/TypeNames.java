package io.github.doubledutch.springboot;

import java.util.Arrays;
import java.util.Set;

/** Recognizes types by name, because the starter does not depend on their libraries. */
final class TypeNames {
	private TypeNames() {}

	/** Returns whether the type is, extends or implements one of those named. */
	static boolean isSubtype(Class<?> type, Set<String> names) {
		if (type == null) return false;

		return names.contains(type.getName())
				|| isSubtype(type.getSuperclass(), names)
				|| Arrays.stream(type.getInterfaces()).anyMatch(implemented -> isSubtype(implemented, names));
	}
}
