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
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.framework.Advised;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.FactoryBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.annotation.Scope;
import org.springframework.core.Ordered;
import org.springframework.core.PriorityOrdered;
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
	static class Streaming { @WithLock(name = "a") Stream<String> run() { return null; } }
	static class AtStart { @PostConstruct @WithLock(name = "a") void run() {} }
	static class AtEnd { @PreDestroy @WithLock(name = "a") void run() {} }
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
				arguments(Streaming.class, "before its work has ended"),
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

	static class Service { @WithLock(name = "a") void run() {} }
	static class Ledger { @WithLock(name = "a") public void close() {} }

	static class Initializing implements InitializingBean { @WithLock(name = "a") public void afterPropertiesSet() {} }
	static class Disposable implements DisposableBean { @WithLock(name = "a") public void destroy() {} }
	static class Closeable extends Ledger implements AutoCloseable {}
	static class InitMethod { @Bean(initMethod = "run") Service service() { return new Service(); } }
	static class DestroyMethod { @Bean(destroyMethod = "run") Service service() { return new Service(); } }
	static class InferredDestroyMethod { @Bean Object ledger() { return new Ledger(); } }
	static class SecondBeanOfAClass {
		@Bean Service first() { return new Service(); }
		@Bean(initMethod = "run") Service second(Service first) { return new Service(); }
	}

	static Stream<Arguments> callbacks() {
		return Stream.of(
				arguments(Initializing.class, ".afterPropertiesSet("),
				arguments(Disposable.class, ".destroy("),
				arguments(Closeable.class, ".close("),
				arguments(InitMethod.class, ".run("),
				arguments(DestroyMethod.class, ".run("),
				arguments(InferredDestroyMethod.class, ".close("),
				arguments(SecondBeanOfAClass.class, ".run("));
	}

	@ParameterizedTest
	@MethodSource("callbacks")
	void initOrDestroyMethodFailsTheStart(Class<?> bean, String method) {
		runner("http://unused.invalid").withBean(bean).run(context -> assertThat(context).getFailure().rootCause()
				.hasMessageContainingAll("cannot use @WithLock on", method, "lifecycle callback"));
	}

	static class NoDestroyMethod { @Bean(destroyMethod = "") Ledger ledger() { return new Ledger(); } }
	static class NeverDestroyed {
		@Bean @Scope("prototype") Ledger ledger() { return new Ledger(); }
		@Bean String user(Ledger ledger) { return ""; }
	}
	static class Overloaded implements AutoCloseable {
		public void close() {}
		@WithLock(name = "a") public void close(long id) {}
	}

	@ParameterizedTest
	@ValueSource(classes = {Ledger.class, NoDestroyMethod.class, NeverDestroyed.class, Overloaded.class})
	void closeThatSpringDoesNotCallIsAccepted(Class<?> bean) {
		runner("http://unused.invalid").withBean(bean).run(context -> assertThat(context).hasNotFailed());
	}

	record EarlyProcessor(Service service) implements BeanPostProcessor, Ordered {
		@Override
		public int getOrder() {
			return 0;
		}
	}

	record PriorityProcessor(Service service) implements BeanPostProcessor, PriorityOrdered {
		@Override
		public int getOrder() {
			return 0;
		}
	}

	static class WithPriority {
		@Bean
		static PriorityProcessor processor(Service service) {
			return new PriorityProcessor(service);
		}
	}

	static class WithFactoryProcessor {
		@Bean
		static BeanFactoryPostProcessor processor(Service service) {
			return _ -> {};
		}
	}

	@ParameterizedTest
	@ValueSource(classes = {EarlyProcessor.class, WithPriority.class, WithFactoryProcessor.class})
	void beanThatIsTooEarlyForAProxyFailsTheStart(Class<?> processor) {
		runner("http://unused.invalid").withBean(Service.class).withBean(processor)
				.run(context -> assertThat(context).getFailure().rootCause().hasMessageContainingAll(".run(", "@Lazy"));
	}

	static class WithLazyInjection {
		@Bean
		static PriorityProcessor processor(@Lazy Service service) {
			return new PriorityProcessor(service);
		}
	}

	@Test
	void lazyInjectionGivesAnEarlyBeanItsProxy() {
		runner("http://unused.invalid").withBean(Service.class).withBean(WithLazyInjection.class)
				.run(context -> assertThat(context.getBean(Service.class)).isInstanceOf(Advised.class));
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
