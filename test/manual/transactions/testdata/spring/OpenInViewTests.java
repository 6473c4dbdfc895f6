import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;
import static org.springframework.web.context.WebApplicationContext.ROOT_WEB_APPLICATION_CONTEXT_ATTRIBUTE;

import jakarta.persistence.EntityManager;
import jpa.Counter;
import jpa.Counters;
import jpa.JpaApplication;
import jpa.JpaCounterService;
import org.junit.jupiter.api.Test;
import org.springframework.boot.test.context.ConfigDataApplicationContextInitializer;
import org.springframework.boot.test.context.assertj.AssertableWebApplicationContext;
import org.springframework.boot.test.context.runner.WebApplicationContextRunner;
import org.springframework.mock.web.MockHttpServletRequest;
import org.springframework.mock.web.MockHttpServletResponse;
import org.springframework.orm.jpa.support.OpenEntityManagerInViewFilter;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** Starts the example with JPA as a web application. Only the tests that are accepted commit a write. */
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

	@Test
	void ownFilterFailsTheCall() {
		runner.withPropertyValues("spring.jpa.open-in-view=false").run(context -> {
			var filter = new OpenEntityManagerInViewFilter();
			filter.setServletContext(context.getServletContext());
			context.getServletContext().setAttribute(ROOT_WEB_APPLICATION_CONTEXT_ATTRIBUTE, context);

			filter.doFilter(new MockHttpServletRequest(), new MockHttpServletResponse(), (_, _) -> {
				context.getBean(Counters.class).findById(1);
				assertThatIllegalStateException().isThrownBy(context.getBean(JpaCounterService.class)::increment)
						.withMessageContainingAll("counter", "OpenEntityManagerInViewFilter");
			});
		});
	}

	/** The caller's entity manager is bound to the thread too, but the method's transaction gets a new one. */
	@Test
	void callerWithoutARealTransactionIsAccepted() {
		runner.withPropertyValues("spring.jpa.open-in-view=false").run(context -> {
			var caller = new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
			caller.setPropagationBehavior(TransactionDefinition.PROPAGATION_SUPPORTS);

			caller.executeWithoutResult(_ -> {
				context.getBean(EntityManager.class).find(Counter.class, 1);
				context.getBean(JpaCounterService.class).increment();
				context.getBean(JpaCounterService.class).increment();
			});
		});
	}

	public static void main(String[] args) {
		JUnit.runAndExit(OpenInViewTests.class);
	}
}
