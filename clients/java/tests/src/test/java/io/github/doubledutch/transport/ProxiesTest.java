package io.github.doubledutch.transport;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import io.github.doubledutch.Cases;
import io.github.doubledutch.values.Endpoint;
import java.net.URI;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

class ProxiesTest {
	@SuppressWarnings("unchecked")
	private static Endpoint proxy(String server, Map<String, ?> environment) {
		return new Proxies((Map<String, String>) environment).proxyFor(URI.create(server));
	}

	@TestFactory
	Stream<DynamicTest> matchesTheSharedTable() {
		return Cases.check(Cases.table("proxies.json").objects("cases"), testCase -> {
			Endpoint found = proxy(testCase.text("server"), testCase.object("env").all());
			return found == null ? null : found.toString();
		});
	}

	/** Under CGI, any HTTP client can set HTTP_PROXY by sending a Proxy header. */
	@Test
	void ignoresUpperCaseHttpProxyUnderCgi() {
		Map<String, String> sent = Map.of("REQUEST_METHOD", "GET", "HTTP_PROXY", "http://evil.example");
		assertNull(proxy("http://a:1", sent));
		assertEquals("http://p:1", proxy("http://a:1", Map.of("REQUEST_METHOD", "GET", "http_proxy", "p:1")).toString());
	}
}
