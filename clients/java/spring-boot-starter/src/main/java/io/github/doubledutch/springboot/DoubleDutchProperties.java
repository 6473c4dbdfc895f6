package io.github.doubledutch.springboot;

import java.nio.file.Path;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.convert.DurationUnit;

/**
 * The properties under {@code doubledutch.client}. One that is not set leaves the client's default, which
 * may come from an environment variable such as {@code DOUBLEDUTCH_SERVER}.
 *
 * @param servers Addresses of the cluster's nodes.
 * @param apiKey API key or access token. If it is empty, the client sends none.
 * @param apiKeyFile File with the API key or access token. The client rereads it while it runs.
 * @param caCertFile PEM file with the CAs to trust. The client rereads it while it runs.
 * @param owner Name that is shown for this client's locks. The default is the host and process ID.
 * @param ttl How long other clients wait if this process dies. The default is 30 seconds. A number
 *     without a unit means seconds.
 */
// With the prefix "doubledutch", Spring would bind DOUBLEDUTCH_API_KEY, and the key would go to servers
// from which the client withholds it.
@ConfigurationProperties("doubledutch.client")
public record DoubleDutchProperties(
		@DefaultValue List<String> servers,
		String apiKey,
		Path apiKeyFile,
		Path caCertFile,
		String owner,
		@DurationUnit(ChronoUnit.SECONDS) Duration ttl) {

	/** Rejects two credentials, because either might be the outdated one. */
	public DoubleDutchProperties {
		if (apiKey != null && !apiKey.isEmpty() && apiKeyFile != null) {
			throw new IllegalArgumentException(
					"doubledutch.client.api-key and doubledutch.client.api-key-file are both set; set only one");
		}
	}

	/** Leaves out the API key. */
	@Override
	public String toString() {
		return "DoubleDutchProperties[servers=%s, apiKeyFile=%s, caCertFile=%s, owner=%s, ttl=%s]"
				.formatted(servers, apiKeyFile, caCertFile, owner, ttl);
	}
}
