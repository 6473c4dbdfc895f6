package io.github.doubledutch.springboot;

import static io.github.doubledutch.springboot.Contexts.runner;
import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.params.provider.Arguments.arguments;

import jakarta.annotation.PostConstruct;
import jakarta.annotation.PreDestroy;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Flow;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.beans.factory.FactoryBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.Ordered;
import org.springframework.mock.env.MockEnvironment;
import org.springframework.scheduling.annotation.Async;

/** Tests what the start of an application makes of a method with {@link WithLock}. */
class LockedMethodTest {
	static class Private { @WithLock(name = "a") private void run() {} }
	static class Final { @WithLock(name = "a") final void run() {} }
	static class Static { @WithLock(name = "a") static void run() {} }
	static class Inherited extends Private {}
	static class Future { @Async @WithLock(name = "a") CompletableFuture<String> run() { return null; } }
	static class Publisher { @WithLock(name = "a") Flow.Publisher<String> run() { return null; } }
	static class Deferred { @WithLock(name = "a") Callable<String> run() { return null; } }
	static class AtStart { @PostConstruct @WithLock(name = "a") void run() {} }
	static class AtEnd { @PreDestroy @WithLock(name = "a") void run() {} }
	static class Initializing implements InitializingBean { @WithLock(name = "a") public void afterPropertiesSet() {} }
	interface Locked { @WithLock(name = "a") void run(); }
	static class Unlocked { public void run() {} }
	static class InheritsUnlocked extends Unlocked implements Locked {}
	static class EmptyName { @WithLock(name = "${missing:}") void run() {} }
	static class Unresolved { @WithLock(name = "${missing}") void run() {} }
	static class KeyInName { @WithLock(name = "a/#id") void run(long id) {} }
	static class FinalSlash { @WithLock(name = "a/", key = "#id") void run(long id) {} }
	static class Sum { @WithLock(name = "a", key = "'id-' + #id") void run(long id) {} }
	static class InnerSum { @WithLock(name = "a", key = "('id-' + #id).trim()") void run(long id) {} }
	static class Misspelled { @WithLock(name = "a", key = "#ib") void run(long id) {} }
	static class NoHash { @WithLock(name = "a", key = "order.id") void run(Object order) {} }
	static class Template { @WithLock(name = "a", key = "#{id}") void run(long id) {} }
	static class EmptyKey { @WithLock(name = "a", key = "") void run() {} }
	static class NoDuration { @WithLock(name = "a", waitAtMost = "ten seconds") void run() {} }
	static class NegativeWait { @WithLock(name = "a", waitAtMost = "-1") void run() {} }

	static Stream<Arguments> mistakes() {
		return Stream.of(
				arguments(Private.class, "private, final or static"),
				arguments(Final.class, "private, final or static"),
				arguments(Static.class, "private, final or static"),
				arguments(Inherited.class, "private, final or static"),
				arguments(Future.class, "before its work has ended"),
				arguments(Publisher.class, "before its work has ended"),
				arguments(Deferred.class, "before its work has ended"),
				arguments(AtStart.class, "lifecycle callback"),
				arguments(AtEnd.class, "lifecycle callback"),
				arguments(InheritsUnlocked.class, "override it"),
				arguments(EmptyName.class, "the name is empty"),
				arguments(Unresolved.class, "placeholder 'missing'"),
				arguments(KeyInName.class, "put arguments into the key"),
				arguments(FinalSlash.class, "ends with a slash"),
				arguments(Sum.class, "list the parts"),
				arguments(InnerSum.class, "list the parts"),
				arguments(Misspelled.class, "#ib is no parameter"),
				arguments(NoHash.class, "put # before"),
				arguments(Template.class, "invalid key \"#{id}\""),
				arguments(EmptyKey.class, "invalid key \"\""),
				arguments(NoDuration.class, "use a duration such as"),
				arguments(NegativeWait.class, "must not be negative"));
	}

	@ParameterizedTest
	@MethodSource("mistakes")
	void mistakeFailsTheStart(Class<?> bean, String cause) {
		runner("http://unused.invalid").withBean(bean).run(context -> assertThat(context).getFailure().rootCause()
				.hasMessageContainingAll("cannot use @WithLock on", ".run(", cause));
	}

	@Test
	void afterPropertiesSetFailsTheStart() {
		runner("http://unused.invalid").withBean(Initializing.class).run(context -> assertThat(context).getFailure()
				.rootCause().hasMessageContainingAll(".afterPropertiesSet(", "lifecycle callback"));
	}

	static class Service { @WithLock(name = "a") void run() {} }

	record EarlyProcessor(Service service) implements BeanPostProcessor, Ordered {
		@Override
		public int getOrder() {
			return 0;
		}
	}

	@Test
	void beanThatIsTooEarlyForAProxyFailsTheStart() {
		runner("http://unused.invalid").withBean(Service.class).withBean(EarlyProcessor.class)
				.run(context -> assertThat(context).getFailure().rootCause().hasMessageContainingAll(".run(", "@Lazy"));
	}

	/** Spring Data creates its repositories in this way. */
	static class Factory implements FactoryBean<Misspelled> {
		@Override
		public Misspelled getObject() {
			return new Misspelled();
		}

		@Override
		public Class<?> getObjectType() {
			return Misspelled.class;
		}
	}

	record Caller(Misspelled product) {}

	@Test
	void mistakeInAFactorysProductFailsTheStart() {
		runner("http://unused.invalid").withBean(Factory.class).withBean(Caller.class)
				.run(context -> assertThat(context).getFailure().rootCause().hasMessageContaining("#ib is no parameter"));
	}

	static class Waits {
		@WithLock(name = "a")
		void byDefault() {}

		@WithLock(name = "a", waitAtMost = "${wait}")
		void configured() {}
	}

	@ParameterizedTest
	@CsvSource({"byDefault, unused, PT10S", "configured, 30, PT30S", "configured, '250ms ', PT0.25S", "configured, 0, PT0S"})
	void waitIsInSecondsUnlessItHasAUnit(String methodName, String property, Duration want) throws Exception {
		Method method = Waits.class.getDeclaredMethod(methodName);
		MockEnvironment properties = new MockEnvironment().withProperty("wait", property);

		assertThat(LockedMethod.of(method, method.getAnnotation(WithLock.class), properties).maxWait()).isEqualTo(want);
	}
}
