package io.github.doubledutch.springboot.test;

import io.github.doubledutch.DoubleDutch;
import java.util.List;
import java.util.Map;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.Environment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;

/**
 * Keeps a Spring test from every server that it does not name itself. A generated {@code contextLoads} test
 * would otherwise claim tonight's run of a real job, and record it as done.
 *
 * <p>It sets the servers to a placeholder, which outranks the environment and the application's files, but
 * not the test's own, dynamic or system properties. If the placeholder is still in effect when a builder is
 * injected, that builder's client is offline.
 *
 * <p>Only spring-test loads this class. It is a record, because Spring reuses a cached context only if the
 * customizers are equal.
 */
record NoServerByDefault() implements ContextCustomizerFactory, ContextCustomizer {
	private static final String SERVERS = "doubledutch.client.servers";
	private static final String PLACEHOLDER = "http://no-server.invalid";
	private static final String REMEDY = "a Spring test reaches only a server that it names itself; add"
			+ " @AutoConfigureDoubleDutch, or set " + SERVERS + " in the properties of @SpringBootTest";

	/** The source of the variable SPRING_APPLICATION_JSON, which ranks above the other variables. */
	private static final String JSON_SOURCE = "spring.application.json";

	@Override
	public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
		return this;
	}

	@Override
	public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
		MutablePropertySources sources = context.getEnvironment().getPropertySources();
		String firstOutranked =
				sources.contains(JSON_SOURCE) ? JSON_SOURCE : StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;
		sources.addBefore(firstOutranked, new MapPropertySource("doubleDutchNoServer", Map.of(SERVERS, PLACEHOLDER)));

		context.getBeanFactory().addBeanPostProcessor(new OfflineBuilders(context.getEnvironment()));
	}

	private record OfflineBuilders(Environment environment) implements BeanPostProcessor {
		@Override
		public Object postProcessAfterInitialization(Object bean, String beanName) {
			if (bean instanceof DoubleDutch.Builder builder && !testNamesServer()) builder.offline(REMEDY);
			return bean;
		}

		private boolean testNamesServer() {
			List<String> servers = Binder.get(environment).bind(SERVERS, Bindable.listOf(String.class)).orElse(List.of());
			// With an empty list, the client would fall back on DOUBLEDUTCH_SERVER.
			return !servers.isEmpty() && !servers.contains(PLACEHOLDER);
		}
	}
}
