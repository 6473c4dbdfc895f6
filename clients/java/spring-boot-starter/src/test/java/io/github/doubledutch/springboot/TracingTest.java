package io.github.doubledutch.springboot;

import static io.github.doubledutch.springboot.Contexts.await;
import static java.nio.charset.StandardCharsets.ISO_8859_1;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import io.github.doubledutch.DoubleDutch;
import io.micrometer.tracing.Tracer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.HexFormat;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;

/** Follows a trace from a job's span, through Spring Boot's tracer and a real server, to a collector. */
class TracingTest {
	/** The bodies of the server's OTLP requests, with one character for each byte. */
	private final StringBuffer exported = new StringBuffer();

	@EnableAutoConfiguration
	static class Application {
		final CompletableFuture<String> traceId = new CompletableFuture<>();

		@Bean
		JobBean report(DoubleDutch dd, Tracer tracer) {
			return JobBean.schedule(dd.task("shop/report").every(Duration.ofDays(365)), () -> {
				dd.lock("shop/printer").close();
				traceId.complete(tracer.currentSpan().context().traceId());
			});
		}
	}

	@Test
	void lockInAJobIsPartOfTheJobsTrace() throws IOException {
		HttpServer collector = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0, "/", this::collect);
		collector.start();
		Map<String, String> tracing = Map.of(
				"OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:" + collector.getAddress().getPort(),
				"OTEL_BSP_SCHEDULE_DELAY", "10");

		try (ServerProcess server = ServerProcess.start(tracing)) {
			new ApplicationContextRunner().withUserConfiguration(Application.class)
					.withPropertyValues("doubledutch.client.servers=" + server.url(),
							"management.tracing.sampling.probability=1")
					.run(context -> {
						String traceId = context.getBean(Application.class).traceId.get();
						String bytes = new String(HexFormat.of().parseHex(traceId), ISO_8859_1);
						await("the server has exported a span of the trace", () -> exported.indexOf(bytes) >= 0);
					});
		} finally {
			collector.stop(0);
		}
	}

	private void collect(HttpExchange request) throws IOException {
		try (request) {
			exported.append(new String(request.getRequestBody().readAllBytes(), ISO_8859_1));
			request.sendResponseHeaders(200, -1);
		}
	}
}
