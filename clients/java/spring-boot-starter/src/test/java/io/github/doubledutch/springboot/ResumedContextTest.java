package io.github.doubledutch.springboot;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Lease;
import io.github.doubledutch.springboot.test.AutoConfigureDoubleDutch;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Configuration;
import org.springframework.test.context.TestContextManager;

/** Runs test classes that alternate between two cached contexts, each of which has its own server. */
@DisabledOnOs(value = OS.WINDOWS, disabledReason = "the test server cannot restart")
class ResumedContextTest {
	@Configuration(proxyBeanMethods = false)
	static class Application {}

	@SpringBootTest(classes = Application.class, properties = "context=first")
	@AutoConfigureDoubleDutch
	static class First {}

	@SpringBootTest(classes = Application.class, properties = "context=second")
	@AutoConfigureDoubleDutch
	static class Second {}

	@Test
	void fencingTokensKeepRising() throws Exception {
		List<Long> tokens = new ArrayList<>();

		for (Class<?> test : List.of(First.class, Second.class, First.class, Second.class)) {
			TestContextManager manager = new TestContextManager(test);
			manager.beforeTestClass();

			DoubleDutch dd = manager.getTestContext().getApplicationContext().getBean(DoubleDutch.class);
			try (Lease lease = dd.lock("shop/account")) {
				tokens.add(lease.token());
			}
			manager.afterTestClass();
		}

		assertThat(tokens).isSorted();
	}
}
