package io.github.doubledutch.springboot;

import java.lang.reflect.Method;
import java.util.Set;
import org.springframework.aop.framework.autoproxy.AbstractAdvisorAutoProxyCreator;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.support.AbstractBeanFactory;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.util.ReflectionUtils.MethodFilter;

/**
 * Rejects {@link WithLock} in a bean that is created before the auto-proxy creator is in place, as a
 * post-processor's dependency is. This check is no bean, because it would then be too late for most of those.
 */
record EarlyBeanCheck(AbstractBeanFactory beans) implements BeanPostProcessor {
	private static final MethodFilter IS_LOCKED = method -> AnnotatedElementUtils.hasAnnotation(method, WithLock.class);

	@Override
	public Object postProcessAfterInitialization(Object bean, String beanName) {
		if (beans.getBeanPostProcessors().stream().anyMatch(AbstractAdvisorAutoProxyCreator.class::isInstance)) return bean;

		Set<Method> locked = MethodIntrospector.selectMethods(bean.getClass(), IS_LOCKED);
		if (locked.isEmpty()) return bean;

		throw LockedMethods.unusable(locked.iterator().next(),
				"a post-processor needs its bean before Spring can create a proxy; inject it there with @Lazy");
	}
}
