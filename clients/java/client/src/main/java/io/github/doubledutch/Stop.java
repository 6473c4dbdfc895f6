package io.github.doubledutch;

/**
 * The force-release of a lease that is stopping. To its holder, such a lease has ended. It keeps its
 * locks until the holder closes it or it expires.
 *
 * @param by the operator, or an empty string if that is unknown
 */
public record Stop(String by, String reason) {}
