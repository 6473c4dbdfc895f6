package io.github.doubledutch.springboot;

import static io.github.doubledutch.springboot.Contexts.await;
import static io.github.doubledutch.springboot.Contexts.leader;
import static io.github.doubledutch.springboot.Contexts.runner;
import static io.github.doubledutch.springboot.Contexts.scheduled;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.doubledutch.ddtest.TestServer;
import java.util.Map;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.boot.health.contributor.Status;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;

class HealthTest {
	@AutoClose
	private final TestServer server = TestServer.start();

	private ApplicationContextRunner withIndicator() {
		return runner(server.url()).withPropertyValues("management.health.doubledutch.enabled=true");
	}

	@Test
	void failingJobLeavesItUp() {
		Health want = Health.up().withDetail("jobs", Map.of("outbox", "leading", "report", "failing")).build();

		withIndicator()
				.withInitializer(leader("outbox", (_, stop) -> stop.await()))
				.withInitializer(scheduled("report", () -> {
					throw new IllegalStateException("the printer is on fire");
				}))
				.run(context -> await("the health is " + want,
						() -> want.equals(context.getBean(HealthIndicator.class).health())));
	}

	@Test
	void applicationStartsDuringAnOutageAndIsDownUntilItEnds() {
		server.kill(0);

		withIndicator().withInitializer(scheduled("report", () -> {})).run(context -> {
			HealthIndicator indicator = context.getBean(HealthIndicator.class);
			Health health = indicator.health();
			assertThat(health.getStatus()).isEqualTo(Status.DOWN);
			assertThat(health.getDetails()).containsEntry("jobs", Map.of("report", "failing"));
			assertThat(health.getDetails().get("error")).asString().contains("UnavailableException");

			server.revive(0);
			await("the health is up", () -> indicator.health().getStatus().equals(Status.UP));
		});
	}

	@Test
	void isOffByDefault() {
		runner(server.url()).run(context -> assertThat(context).doesNotHaveBean(HealthIndicator.class));
	}

	@Test
	void yieldsToTheApplicationsIndicator() {
		HealthIndicator own = () -> Health.unknown().build();

		withIndicator().withBean("doubledutchHealthIndicator", HealthIndicator.class, () -> own)
				.run(context -> assertThat(context).getBean(HealthIndicator.class).isSameAs(own));
	}
}
