package io.github.doubledutch.springboot;

import java.lang.reflect.Method;
import java.util.HashSet;
import java.util.Set;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.util.CollectionUtils;

/** Recognizes a bean's init and destroy methods. Spring calls them on the object itself, and not on its proxy. */
final class LifecycleCallbacks {
	private LifecycleCallbacks() {}

	static boolean isCallback(Method method, Object bean, String beanName, BeanFactory beans) {
		if (method.getParameterCount() > 0) return false;

		return AnnotatedElementUtils.isAnnotated(method, "jakarta.annotation.PostConstruct")
				|| AnnotatedElementUtils.isAnnotated(method, "jakarta.annotation.PreDestroy")
				|| names(bean, beanName, beans).contains(method.getName());
	}

	private static Set<String> names(Object bean, String beanName, BeanFactory beans) {
		Set<String> names = new HashSet<>();
		if (bean instanceof InitializingBean) names.add("afterPropertiesSet");
		if (bean instanceof DisposableBean) names.add("destroy");

		if (beans instanceof ConfigurableListableBeanFactory factory && factory.containsBeanDefinition(beanName)
				&& factory.getMergedBeanDefinition(beanName) instanceof RootBeanDefinition original) {
			// Spring infers a method such as close() from the bean's class. The copy keeps the original unchanged.
			RootBeanDefinition definition = original.cloneBeanDefinition();
			definition.setTargetType(bean.getClass());
			definition.resolveDestroyMethodIfNecessary();

			CollectionUtils.mergeArrayIntoCollection(definition.getInitMethodNames(), names);
			if (!definition.isPrototype()) CollectionUtils.mergeArrayIntoCollection(definition.getDestroyMethodNames(), names);
		}
		return names;
	}
}
