/**
 * The Java client of the DoubleDutch lock service. Start with
 * {@link io.github.doubledutch.DoubleDutch}.
 */
package io.github.doubledutch;
