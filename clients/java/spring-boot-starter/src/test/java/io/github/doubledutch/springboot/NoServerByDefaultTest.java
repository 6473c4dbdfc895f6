package io.github.doubledutch.springboot;

import static io.github.doubledutch.springboot.Contexts.HOUR;
import static io.github.doubledutch.springboot.Contexts.await;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Job;
import io.github.doubledutch.Lease;
import io.github.doubledutch.UnavailableException;
import io.github.doubledutch.ddtest.TestServer;
import io.github.doubledutch.shedlock.DoubleDutchLockProvider;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.util.TestPropertyValues;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import org.springframework.core.env.MapPropertySource;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.ActiveProfiles;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.springframework.test.context.TestPropertySource;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;

/** Runs tests without {@code @AutoConfigureDoubleDutch}, beside a server that stands for the real cluster. */
@ActiveProfiles("production")
@DirtiesContext // the jobs must stop before the server does
class NoServerByDefaultTest {
	@AutoClose
	private static final TestServer PRODUCTION = TestServer.start();

	@DynamicPropertySource
	static void productionUrl(DynamicPropertyRegistry properties) {
		properties.add("production.url", PRODUCTION::url);
	}

	@ImportAutoConfiguration(DoubleDutchAutoConfiguration.class)
	static class Application {
		@Bean
		LockProvider shedLock(DoubleDutch dd) {
			return new DoubleDutchLockProvider(dd, "shop/");
		}
	}

	static class Jobs {
		@Bean
		JobBean report(DoubleDutch dd) {
			return JobBean.schedule(dd.task("shop/report").every(Duration.ofDays(365)), () -> {});
		}

		@Bean
		JobBean outbox(DoubleDutch dd) {
			return JobBean.lead(dd.candidacy("shop/outbox", ""), (_, stop) -> stop.await());
		}
	}

	private static void assertOffline(ThrowingCallable call) {
		assertThatThrownBy(call).isInstanceOf(UnavailableException.class).hasMessageContaining("@AutoConfigureDoubleDutch");
	}

	@Nested
	@SpringBootTest(classes = {Application.class, Jobs.class})
	class ServerInTheApplicationsFile {
		@Test
		void callsFailWithTheRemedy(@Autowired DoubleDutch dd, @Autowired LockProvider shedLock) {
			assertOffline(() -> dd.tryLock("shop/printer"));
			assertOffline(() -> dd.once("shop/migration", () -> {}));
			assertOffline(() -> shedLock.lock(new LockConfiguration(Instant.now(), "cleanup", HOUR, Duration.ZERO)));
		}

		@Test
		void jobsStartButTakeNothing(@Autowired JobBean report, @Autowired JobBean outbox) {
			await("both jobs fail", () -> report.state() == Job.State.FAILING && outbox.state() == Job.State.FAILING);

			assertThat(report.lastError().orElseThrow()).hasMessageContaining("@AutoConfigureDoubleDutch");
			assertThat(PRODUCTION.taskStatus("shop/report")).isEmpty();
			assertThat(PRODUCTION.holders("shop/outbox")).isEmpty();
		}
	}

	@Nested
	@SpringBootTest(classes = Application.class,
			properties = "SPRING_APPLICATION_JSON={\"doubledutch.client.servers\": \"${production.url}\"}")
	class ServerInTheJsonVariable {
		@Test
		void isNotReached(@Autowired DoubleDutch dd) {
			assertOffline(() -> dd.tryLock("shop/printer"));
		}
	}

	/** Adds the real cluster as a library for a configuration server or a secret store does. */
	static class RemoteConfiguration implements ApplicationContextInitializer<ConfigurableApplicationContext> {
		@Override
		public void initialize(ConfigurableApplicationContext context) {
			context.getEnvironment().getPropertySources()
					.addFirst(new MapPropertySource("remote", Map.of("doubledutch.client.servers", PRODUCTION.url())));
		}
	}

	/** Runs before the context customizers, as an {@code EnvironmentPostProcessor} does. */
	@Order(Ordered.HIGHEST_PRECEDENCE)
	static class EarlyRemoteConfiguration extends RemoteConfiguration {}

	@Nested
	@SpringBootTest(classes = Application.class)
	@ContextConfiguration(initializers = RemoteConfiguration.class)
	class ServerInTheFirstSource {
		@Test
		void isNotReached(@Autowired DoubleDutch dd) {
			assertOffline(() -> dd.tryLock("shop/printer"));
		}
	}

	@Nested
	@SpringBootTest(classes = Application.class)
	@ContextConfiguration(initializers = EarlyRemoteConfiguration.class)
	class ServerInAnEarlyFirstSource {
		@Test
		void isNotReached(@Autowired DoubleDutch dd) {
			assertOffline(() -> dd.tryLock("shop/printer"));
		}
	}

	@Nested
	@SpringBootTest(classes = Application.class, properties = "doubledutch.client.servers=${production.url}/other")
	@ContextConfiguration(initializers = EarlyRemoteConfiguration.class)
	class ServerThatOverridesTheTestsOwn {
		@Test
		void isNotReached(@Autowired DoubleDutch dd) {
			assertThatThrownBy(() -> dd.tryLock("shop/printer"))
					.isInstanceOf(UnavailableException.class).hasMessageContaining("overrides this test's");
		}
	}

	/** Stands for the client's fallback to DOUBLEDUTCH_SERVER, which a test cannot set. */
	static class Fallback {
		@Bean
		DoubleDutch.Builder builder() {
			return DoubleDutch.builder(PRODUCTION.url());
		}
	}

	@Nested
	@SpringBootTest(classes = {Fallback.class, Application.class}, properties = "doubledutch.client.servers=")
	class EmptyProperty {
		@Test
		void namesNoServer(@Autowired DoubleDutch dd) {
			assertOffline(() -> dd.lock("shop/scanner"));
		}
	}

	abstract static class Reached {
		@Test
		void isReached(@Autowired DoubleDutch dd) {
			try (Lease _ = dd.lock("shop/named")) {
				assertThat(PRODUCTION.holders("shop/named")).hasSize(1);
			}
		}
	}

	@Nested
	@SpringBootTest(classes = Application.class, properties = "doubledutch.client.servers=${production.url}")
	class ServerThatTheTestNames extends Reached {}

	@Nested
	@SpringBootTest(classes = Application.class, args = "--doubledutch.client.servers=${production.url}")
	class ServerInTheTestsArguments extends Reached {}

	@Nested
	@SpringBootTest(classes = Application.class)
	@TestPropertySource("/application-production.properties")
	class ServerInTheTestsFile extends Reached {}

	@Nested
	@SpringJUnitConfig(Application.class)
	@TestPropertySource("/application-production.properties")
	class ServerInThePlainSpringTestsFile extends Reached {}

	static class TestValues implements ApplicationContextInitializer<ConfigurableApplicationContext> {
		@Override
		public void initialize(ConfigurableApplicationContext context) {
			TestPropertyValues.of("doubledutch.client.servers=" + PRODUCTION.url()).applyTo(context);
		}
	}

	@Nested
	@SpringBootTest(classes = Application.class)
	@ContextConfiguration(initializers = TestValues.class)
	class ServerInTestPropertyValues extends Reached {}
}
