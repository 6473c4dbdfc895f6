import static org.assertj.core.api.Assertions.assertThat;

import jpa.JpaApplication;
import jpa.JpaCounterService;
import org.junit.jupiter.api.Test;
import org.springframework.boot.test.context.ConfigDataApplicationContextInitializer;
import org.springframework.boot.test.context.assertj.AssertableWebApplicationContext;
import org.springframework.boot.test.context.runner.WebApplicationContextRunner;

/** Starts the example with JPA as a web application. Only the last test commits a write. */
public class OpenInViewTests {
	private final WebApplicationContextRunner runner = new WebApplicationContextRunner()
			.withInitializer(new ConfigDataApplicationContextInitializer())
			.withUserConfiguration(JpaApplication.class);

	private static void assertRejected(AssertableWebApplicationContext context) {
		assertThat(context).getFailure().rootCause()
				.hasMessageContainingAll("JpaCounterService.increment", "set spring.jpa.open-in-view=false");
	}

	@Test
	void defaultFailsTheStart() {
		runner.run(OpenInViewTests::assertRejected);
	}

	@Test
	void explicitTrueFailsTheStart() {
		runner.withPropertyValues("spring.jpa.open-in-view=true").run(OpenInViewTests::assertRejected);
	}

	@Test
	void falseIsAccepted() {
		runner.withPropertyValues("spring.jpa.open-in-view=false")
				.run(context -> context.getBean(JpaCounterService.class).increment());
	}

	public static void main(String[] args) {
		JUnit.runAndExit(OpenInViewTests.class);
	}
}
