/**
 * Parses user input: addresses, names, keys and files. The tables in {@code test/cases} define the
 * results for all clients. Invalid input causes an {@link java.lang.IllegalArgumentException} that
 * names the cause.
 *
 * <p>This package is internal and may change.
 */
package io.github.doubledutch.values;
