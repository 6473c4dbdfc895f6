package io.github.doubledutch.springboot.test;

import static org.springframework.test.context.support.TestPropertySourceUtils.INLINED_PROPERTIES_PROPERTY_SOURCE_NAME;

import io.github.doubledutch.DoubleDutch;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.PropertySourcesPlaceholdersResolver;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.core.env.PropertySource;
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
 * not the test's own, dynamic or system properties. An application can still put a source above all of these.
 * So an injected builder's client is offline unless the servers in effect are those that the test's sources name.
 *
 * <p>Only spring-test loads this class. It is a record, because Spring reuses a cached context only if the
 * customizers are equal.
 */
record NoServerByDefault() implements ContextCustomizerFactory, ContextCustomizer {
	private static final String SERVERS = "doubledutch.client.servers";
	private static final String PLACEHOLDER = "http://no-server.invalid";
	private static final String PLACEHOLDER_SOURCE = "doubleDutchNoServer";
	private static final String REMEDY = "a Spring test reaches only a server that it names itself; add"
			+ " @AutoConfigureDoubleDutch, or set " + SERVERS + " in the properties of @SpringBootTest";
	private static final String OVERRIDDEN = "another property source overrides this test's " + SERVERS
			+ "; add @AutoConfigureDoubleDutch, or set it in a @DynamicPropertySource";

	/** The source of the variable SPRING_APPLICATION_JSON, which ranks above the other variables. */
	private static final String JSON_SOURCE = "spring.application.json";

	/** The sources of system properties, of dynamic properties and of Spring Boot's {@code TestPropertyValues}. */
	private static final Set<String> OTHER_TEST_SOURCES =
			Set.of(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME, "Dynamic Test Properties", "test");

	@Override
	public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
		return this;
	}

	@Override
	public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
		MutablePropertySources sources = context.getEnvironment().getPropertySources();
		String firstOutranked =
				sources.contains(JSON_SOURCE) ? JSON_SOURCE : StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;
		sources.addBefore(firstOutranked, new MapPropertySource(PLACEHOLDER_SOURCE, Map.of(SERVERS, PLACEHOLDER)));

		context.getBeanFactory().addBeanPostProcessor(new OfflineBuilders(context.getEnvironment(), testSources(sources)));
	}

	/**
	 * Returns the names of the test's sources. Its inline properties, files and arguments lie, in that order,
	 * directly above the system properties. Whatever the application adds first ends up above them.
	 */
	private static Set<String> testSources(MutablePropertySources sources) {
		Set<String> names = new HashSet<>(OTHER_TEST_SOURCES);
		sources.stream()
				.map(PropertySource::getName)
				.dropWhile(name -> sources.contains(INLINED_PROPERTIES_PROPERTY_SOURCE_NAME)
						&& !name.equals(INLINED_PROPERTIES_PROPERTY_SOURCE_NAME))
				.takeWhile(name -> !name.equals(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME)
						&& !name.equals(PLACEHOLDER_SOURCE))
				.forEach(names::add);
		return names;
	}

	private record OfflineBuilders(ConfigurableEnvironment environment, Set<String> testSources)
			implements BeanPostProcessor {
		@Override
		public Object postProcessAfterInitialization(Object bean, String beanName) {
			if (bean instanceof DoubleDutch.Builder builder) guard(builder);
			return bean;
		}

		private void guard(DoubleDutch.Builder builder) {
			List<PropertySource<?>> all = environment.getPropertySources().stream().toList();
			List<String> named = servers(all.stream().filter(source -> testSources.contains(source.getName())).toList());

			// With an empty list, the client would fall back on DOUBLEDUTCH_SERVER.
			if (named.isEmpty()) builder.offline(REMEDY);
			else if (!named.equals(servers(all))) builder.offline(OVERRIDDEN);
		}

		private List<String> servers(List<PropertySource<?>> sources) {
			Binder binder =
					new Binder(ConfigurationPropertySources.from(sources), new PropertySourcesPlaceholdersResolver(environment));
			return binder.bind(SERVERS, Bindable.listOf(String.class)).orElse(List.of());
		}
	}
}
