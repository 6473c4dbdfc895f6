package io.github.doubledutch.springboot;

import static io.github.doubledutch.springboot.Contexts.HOUR;
import static io.github.doubledutch.springboot.Contexts.await;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Job;
import io.github.doubledutch.ddtest.TestServer;
import io.github.doubledutch.springboot.test.AutoConfigureDoubleDutch;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Semaphore;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Profile;
import org.springframework.test.context.TestContextManager;

/** Runs applications in their own JVMs, to see what happens in the shutdown hooks. */
@DisabledOnOs(value = OS.WINDOWS, disabledReason = "it has no SIGTERM")
@Tag("slow")
class ShutdownTest {
	private static final String CAUSE = "the last batch is corrupt";

	@TempDir
	private Path directory;
	private Process child;

	/** Has a leader that fails at its stop signal, and optionally one that ignores the signal. */
	@EnableAutoConfiguration
	static class Service {
		static void main(String[] arguments) {
			SpringApplication.run(Service.class, arguments);
		}

		@Bean
		@Profile("hung")
		JobBean hung(DoubleDutch dd) {
			return JobBean.lead(dd.candidacy("shop/hung", "").ttl(HOUR), (_, _) -> {
				System.out.println("hung leads");
				new Semaphore(0).acquireUninterruptibly();
			});
		}

		@Bean
		JobBean outbox(DoubleDutch dd) {
			return JobBean.lead(dd.candidacy("shop/outbox", "").ttl(HOUR), (_, stop) -> {
				System.out.println("outbox leads");
				stop.await();
				await("the JDK has removed the log handlers", () -> Logger.getLogger("").getHandlers().length == 0);
				throw new IllegalStateException(CAUSE);
			});
		}
	}

	@Test
	void hungJobDelaysNoOtherWhoseFailureIsLoggedOnce() throws Exception {
		try (TestServer server = TestServer.start()) {
			startService(server, "1h");

			child.destroy();
			await("the other leader has resigned", () -> server.holders("shop/outbox").isEmpty());

			assertThat(child.isAlive()).as("Spring is still waiting for the hung job").isTrue();
			assertThat(read("application.log")).containsOnlyOnce("has failed: java.lang.IllegalStateException: " + CAUSE);
			assertThat(read("stderr")).doesNotContain(CAUSE);
		}
	}

	@Test
	void springsTimeoutEndsTheWaitForAHungJobWhichKeepsItsLease() throws Exception {
		try (TestServer server = TestServer.start()) {
			startService(server, "100ms");

			child.destroy();
			await("the application has exited", () -> !child.isAlive());

			assertThat(server.holders("shop/hung")).hasSize(1);
		}
	}

	private void startService(TestServer server, String shutdownTimeout) throws IOException {
		start(Service.class, "--doubledutch.client.servers=" + server.url(), "--spring.profiles.active=hung",
				"--spring.lifecycle.timeout-per-shutdown-phase=" + shutdownTimeout,
				"--logging.file.name=" + directory.resolve("application.log"));
		await("both jobs lead", () -> read("stdout").contains("hung leads") && read("stdout").contains("outbox leads"));
	}

	/** Stands for a user's test, whose cached context Spring closes when the JVM exits. */
	@SpringBootTest(classes = {Service.class, CachedContext.Probe.class})
	@AutoConfigureDoubleDutch
	static class CachedContext {
		static void main() {
			JobBean job = new TestContextManager(CachedContext.class).getTestContext().getApplicationContext()
					.getBean(JobBean.class);
			await("the job leads", () -> job.state() == Job.State.LEADING);
			System.exit(0);
		}

		/** Uses the server when the jobs have stopped, just before Spring closes the client. */
		record Probe(DoubleDutch dd) implements DisposableBean {
			@Override
			public void destroy() {
				System.out.println("held at the end: " + dd.show("shop/outbox").held());
			}
		}
	}

	@Test
	void testServerOutlivesTheClientWhenTheJvmExits() throws IOException {
		start(CachedContext.class);
		await("the tests have ended", () -> !child.isAlive());

		assertThat(read("stdout")).as(read("stderr")).contains("held at the end: false");
	}

	private void start(Class<?> main, String... arguments) throws IOException {
		String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
		List<String> command = new ArrayList<>(
				List.of(java, "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"), main.getName()));
		command.addAll(List.of(arguments));

		child = new ProcessBuilder(command)
				.redirectOutput(directory.resolve("stdout").toFile())
				.redirectError(directory.resolve("stderr").toFile())
				.start();
	}

	private String read(String file) throws IOException {
		return Files.readString(directory.resolve(file));
	}

	@AfterEach
	void killChild() {
		if (child != null) child.destroyForcibly().onExit().join();
	}
}
