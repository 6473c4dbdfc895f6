package io.github.doubledutch.springboot;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.doubledutch.Holder;
import io.github.doubledutch.ddtest.TestServer;
import io.github.doubledutch.springboot.test.AutoConfigureDoubleDutch;
import java.util.List;
import java.util.function.Supplier;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.jdbc.test.autoconfigure.JdbcTest;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.transaction.annotation.Transactional;

/** A slice has only some of the auto-configurations, and this one runs each test in a transaction. */
@JdbcTest
@AutoConfigureDoubleDutch
class SliceTest {
	@Configuration(proxyBeanMethods = false)
	@Import(Stock.class)
	static class Application {}

	static class Stock {
		@WithLock(name = "shop/stock")
		@Transactional
		<T> T change(Supplier<T> step) {
			return step.get();
		}
	}

	@Test
	void methodLocksInTheTestServer(@Autowired Stock stock, @Autowired TestServer server) {
		List<Holder> holders = stock.change(() -> server.holders("shop/stock"));

		assertThat(holders).hasSize(1);
	}
}
