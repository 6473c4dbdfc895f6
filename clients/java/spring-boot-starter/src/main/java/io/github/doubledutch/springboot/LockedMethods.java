package io.github.doubledutch.springboot;

import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.MethodClassKey;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.PriorityOrdered;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;

/**
 * The application's methods with {@link WithLock}. It checks them when their bean is created, so that a
 * mistake fails the start and not the first call. Safe for concurrent use.
 */
final class LockedMethods implements BeanPostProcessor, PriorityOrdered {
	/** Spring Boot declares it in a web application with JPA, unless {@code spring.jpa.open-in-view} is false. */
	private static final String OPEN_IN_VIEW_BEAN = "openEntityManagerInViewInterceptor";

	private final BeanFactory beans;
	private final Environment environment;
	private final Map<Class<?>, Set<Method>> checked = new ConcurrentHashMap<>();
	private final Map<MethodClassKey, LockedMethod> called = new ConcurrentHashMap<>();

	LockedMethods(BeanFactory beans, Environment environment) {
		this.beans = beans;
		this.environment = environment;
	}

	@Override
	public Object postProcessBeforeInitialization(Object bean, String beanName) {
		for (Method method : check(bean.getClass())) {
			if (LifecycleCallbacks.isCallback(method, bean, beanName, beans)) {
				throw unusable(method, "it is a lifecycle callback (an init or destroy method) of the bean " + beanName
						+ ", which Spring does not intercept; let the callback call a locked method of another bean");
			}
		}
		return bean;
	}

	/** The product of a factory bean, such as a Spring Data repository, gets only this callback. */
	@Override
	public Object postProcessAfterInitialization(Object bean, String beanName) {
		check(bean.getClass());
		return bean;
	}

	/** Checks a class once, and returns its annotated methods. */
	private Set<Method> check(Class<?> type) {
		return checked.computeIfAbsent(type, _ -> {
			Set<Method> methods = Set.copyOf(MethodIntrospector.selectMethods(type, this::parse).keySet());
			rejectHiddenAnnotations(type);
			return methods;
		});
	}

	/** Spring misses an interface's annotation if the method comes from a superclass without that interface. */
	private static void rejectHiddenAnnotations(Class<?> type) {
		for (Class<?> implemented : ClassUtils.getAllInterfacesForClassAsSet(type)) {
			for (Method declared : implemented.getMethods()) {
				if (!declared.isAnnotationPresent(WithLock.class)) continue;

				Method implementation = AopUtils.getMostSpecificMethod(declared, type);
				if (!AnnotatedElementUtils.hasAnnotation(implementation, WithLock.class)) {
					throw unusable(declared, "it does not apply to " + implementation + "; override it in " + type.getName());
				}
			}
		}
	}

	/** Returns the annotated method that a call of {@code method} runs in an object of this class. */
	LockedMethod find(Method method, Class<?> targetClass) {
		return called.computeIfAbsent(new MethodClassKey(method, targetClass), _ -> {
			// The methods of a generated implementation are final, and have no parameter names.
			boolean isGenerated = Proxy.isProxyClass(targetClass);
			return parse(isGenerated ? method : AopUtils.getMostSpecificMethod(method, targetClass));
		});
	}

	/** Returns null if the method has no annotation. */
	private LockedMethod parse(Method method) {
		WithLock annotation = AnnotatedElementUtils.findMergedAnnotation(method, WithLock.class);
		if (annotation == null) return null;

		try {
			rejectOpenInView();
			return LockedMethod.of(method, annotation, environment);
		} catch (IllegalArgumentException e) {
			throw unusable(method, e.getMessage());
		}
	}

	/** It has no cause, because Spring Boot reports the root cause, which must name the method. */
	static IllegalStateException unusable(Method method, String reason) {
		return new IllegalStateException("cannot use @WithLock on " + method + ": " + reason);
	}

	/**
	 * With open-in-view, all transactions of a request share their entities. If a controller has read a
	 * balance of 0 and then waits for the lock, the method gets that 0 again, whatever the last holder stored.
	 */
	private void rejectOpenInView() {
		if (beans.containsBean(OPEN_IN_VIEW_BEAN)) {
			throw new IllegalArgumentException("it would get the entities that its request has loaded before the"
					+ " lock, and lose updates; set spring.jpa.open-in-view=false");
		}
	}

	/** With a priority, it exists before the auto-proxy creator asks for the advisor, which needs it. */
	@Override
	public int getOrder() {
		return LOWEST_PRECEDENCE;
	}
}
