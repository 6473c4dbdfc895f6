package io.github.doubledutch.springboot;

import static org.springframework.transaction.config.TransactionManagementConfigUtils.TRANSACTION_ADVISOR_BEAN_NAME;

import io.github.doubledutch.DoubleDutch;
import java.util.function.Supplier;
import org.aopalliance.aop.Advice;
import org.springframework.aop.Pointcut;
import org.springframework.aop.PointcutAdvisor;
import org.springframework.aop.config.AopConfigUtils;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.support.AbstractBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.ImportBeanDefinitionRegistrar;
import org.springframework.context.annotation.Role;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotationMetadata;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.util.function.SingletonSupplier;

/** The beans behind {@link WithLock}. */
@Configuration(proxyBeanMethods = false)
@Import(LockConfiguration.Proxies.class)
final class LockConfiguration {
	@Bean
	@Role(BeanDefinition.ROLE_INFRASTRUCTURE)
	static LockedMethods doubleDutchLockedMethods(BeanFactory beans, Environment environment) {
		return new LockedMethods(beans, environment);
	}

	@Bean
	@Role(BeanDefinition.ROLE_INFRASTRUCTURE)
	static LockAdvisor doubleDutchLockAdvisor(LockedMethods methods, BeanFactory beans) {
		Supplier<DoubleDutch> client = SingletonSupplier.of(() -> beans.getBean(DoubleDutch.class));
		return new LockAdvisor(new LockInterceptor(methods, client), beans);
	}

	/** Puts the lock just outside the transaction, whatever order the application has given that. */
	static final class LockAdvisor implements PointcutAdvisor, Ordered {
		private static final Pointcut ANNOTATED_METHODS = new AnnotationMatchingPointcut(null, WithLock.class, true);

		private final LockInterceptor interceptor;
		private final BeanFactory beans;

		LockAdvisor(LockInterceptor interceptor, BeanFactory beans) {
			this.interceptor = interceptor;
			this.beans = beans;
		}

		@Override
		public Pointcut getPointcut() {
			return ANNOTATED_METHODS;
		}

		@Override
		public Advice getAdvice() {
			return interceptor;
		}

		@Override
		public int getOrder() {
			// The compiler inlines the constant, so this needs no spring-tx at run time.
			int transactionOrder = beans.containsBean(TRANSACTION_ADVISOR_BEAN_NAME)
					? beans.getBean(TRANSACTION_ADVISOR_BEAN_NAME, Ordered.class).getOrder()
					: LOWEST_PRECEDENCE;

			// In a tie, the lock may end up inside the transaction, where the client rejects it.
			return transactionOrder == HIGHEST_PRECEDENCE ? HIGHEST_PRECEDENCE : transactionOrder - 1;
		}
	}

	/** Without this, {@code spring.aop.auto=false} or a slice test would leave the methods unlocked. */
	static final class Proxies implements ImportBeanDefinitionRegistrar {
		@Override
		public void registerBeanDefinitions(AnnotationMetadata metadata, BeanDefinitionRegistry registry) {
			AopConfigUtils.registerAutoProxyCreatorIfNecessary(registry);
			if (registry instanceof AbstractBeanFactory beans) beans.addBeanPostProcessor(new EarlyBeanCheck(beans));
		}
	}

	@Configuration(proxyBeanMethods = false)
	@ConditionalOnClass(TransactionExecutionListener.class)
	static final class Transactions {
		@Bean
		static CommitCheck doubleDutchCommitCheck() {
			return new CommitCheck();
		}
	}
}
