package io.github.doubledutch;

import io.github.doubledutch.values.Endpoint;
import io.github.doubledutch.wire.JsonObject;
import java.io.InputStream;

/**
 * An answer about which there is no doubt.
 *
 * @param problem why the server refuses; null if it does not
 * @param sent when the request was sent that was answered, by the clock
 * @param retried an earlier try may have taken effect, too
 * @param stream the body, if it goes on and on; else null
 */
record Response(JsonObject body, Problem problem, double sent, boolean retried, Endpoint from, InputStream stream) {}
