package io.github.doubledutch.springboot;

import static io.github.doubledutch.springboot.Contexts.await;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.ddtest.TestServer;
import io.github.doubledutch.springboot.test.AutoConfigureDoubleDutch;
import java.time.ZoneOffset;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** Each of these production settings would fail the start, unless the annotation replaced it. */
@SpringBootTest(properties = {
	"doubledutch.client.servers[0]=invalid://production",
	"doubledutch.client.api-key=production",
	"doubledutch.client.api-key-file=/missing/key",
	"doubledutch.client.ca-cert-file=/missing/ca.pem",
})
@AutoConfigureDoubleDutch
class AutoConfigureDoubleDutchTest {
	@Configuration(proxyBeanMethods = false)
	@EnableAutoConfiguration
	static class Application {
		final AtomicInteger reports = new AtomicInteger();

		@Bean
		JobBean report(DoubleDutch dd) {
			return JobBean.schedule(dd.task("shop/report").cron("30 2 29 2 *", ZoneOffset.UTC), reports::incrementAndGet);
		}
	}

	@Test
	void triggeredJobRuns(@Autowired TestServer server, @Autowired Application application) {
		server.trigger("shop/report");

		await("the run is done", () -> server.taskStatus("shop/report").orElseThrow().equals("done"));
		assertThat(application.reports).hasPositiveValue();
	}

	@Test
	void credentialsAreCleared(@Autowired DoubleDutchProperties properties) {
		assertThat(properties.apiKey()).isEmpty();
		assertThat(properties.apiKeyFile()).isNull();
		assertThat(properties.caCertFile()).isNull();
	}
}
