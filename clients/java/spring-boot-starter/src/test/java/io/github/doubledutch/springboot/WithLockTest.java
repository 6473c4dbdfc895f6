package io.github.doubledutch.springboot;

import static io.github.doubledutch.springboot.Contexts.runner;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.doubledutch.HeldException;
import io.github.doubledutch.Lease;
import io.github.doubledutch.LeaseLostException;
import io.github.doubledutch.ddtest.TestServer;
import java.io.File;
import java.lang.reflect.Proxy;
import java.math.BigInteger;
import java.nio.file.Path;
import java.time.DayOfWeek;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Import;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;

/** Tests the calls of methods with {@link WithLock}, without transactions and without Spring Boot's AOP. */
class WithLockTest {
	@AutoClose
	private static final TestServer SERVER = TestServer.start();

	public record Order(long id) {}

	/** Each method returns the name of its lock. */
	static class Shop {
		@WithLock(name = "shop/account", key = "#id", waitAtMost = "0s")
		String account(Object id, Runnable step) {
			step.run();
			return CurrentLock.lease().name();
		}

		@WithLock(name = "${shop.prefix}/order", key = {"#p0", "'of'", "#order.id"}, waitAtMost = "${shop.wait:5}")
		String order(String tenant, Order order) {
			return CurrentLock.lease().name();
		}

		@WithLock(name = "shop/stock")
		String stock() {
			return CurrentLock.lease().name();
		}

		String stockFromTheSameObject() {
			return stock();
		}
	}

	private static void withShop(Consumer<Shop> test) {
		runner(SERVER.url()).withPropertyValues("shop.prefix=store").withBean(Shop.class)
				.run(context -> test.accept(context.getBean(Shop.class)));
	}

	private static void mustNotRun() {
		throw new AssertionError("the method has run");
	}

	@Test
	void nameHasItsPlaceholdersAndEachPartOfTheKey() {
		withShop(shop -> {
			assertThat(shop.stock()).isEqualTo("shop/stock");
			assertThat(shop.order("acme", new Order(42))).isEqualTo("store/order/acme/of/42");
		});
	}

	@Test
	void valueBecomesTextAndIsNeverEvaluated() {
		List<Object> ids = List.of((byte) 1, (short) 2, 3, 4L, BigInteger.TEN, UUID.randomUUID(), DayOfWeek.MONDAY,
				"#{1+1}", "${shop.prefix}", "1+1", "../x", "Zoë & Co?");

		withShop(shop -> assertThat(ids)
				.allSatisfy(id -> assertThat(shop.account(id, () -> {})).isEqualTo("shop/account/" + id)));
	}

	@Test
	void valueWithoutAStableTextIsRejected() {
		Object[] ids = {null, "", new Object(), new Order(1), List.of(1, 2), 1.5};

		withShop(shop -> {
			assertThat(ids).allSatisfy(id -> assertThatIllegalArgumentException()
					.isThrownBy(() -> shop.account(id, WithLockTest::mustNotRun))
					.withMessageContaining("the key #id of @WithLock"));
			assertThatIllegalArgumentException().isThrownBy(() -> shop.order("acme", null))
					.withMessageContaining("the key #order.id of @WithLock");
		});
	}

	@Test
	void heldLockThrowsButAnotherKeyIsFree() {
		try (Lease _ = SERVER.take("shop/account/held")) {
			withShop(shop -> {
				assertThatThrownBy(() -> shop.account("held", WithLockTest::mustNotRun)).isInstanceOf(HeldException.class);
				assertThat(shop.account("free", () -> {})).isEqualTo("shop/account/free");
			});
		}
	}

	@Test
	void currentLeaseIsThatOfTheInnermostMethod() {
		List<String> names = new ArrayList<>();

		withShop(shop -> {
			names.add(shop.account("a", () -> names.add(shop.account("b", () -> names.add(shop.account("a", () -> {}))))));
			assertThatIllegalStateException().isThrownBy(CurrentLock::lease);
		});

		assertThat(names).containsExactly("shop/account/a", "shop/account/b", "shop/account/a");
	}

	@Test
	void anotherThreadDoesNotEnter() {
		withShop(shop -> shop.account("shared", () -> {
			CompletableFuture<String> other = CompletableFuture.supplyAsync(
					() -> shop.account("shared", WithLockTest::mustNotRun), task -> Thread.ofPlatform().start(task));
			assertThatThrownBy(other::join).hasCauseInstanceOf(HeldException.class);
		}));
	}

	@Test
	void reentrantCallDoesNotRunAfterAKnownLoss() {
		withShop(shop -> assertThatThrownBy(() -> shop.account("lost", () -> {
			SERVER.breakHold("shop/account/lost", "test");
			assertThatThrownBy(CurrentLock.lease()::renew).isInstanceOf(LeaseLostException.class);

			shop.account("lost", WithLockTest::mustNotRun);
		})).isInstanceOf(LeaseLostException.class));
	}

	@Test
	void callFromTheSameObjectHasNoLease() {
		withShop(shop -> assertThatIllegalStateException().isThrownBy(shop::stockFromTheSameObject)
				.withMessageContaining("a call from another bean"));
	}

	public interface Printer {
		@WithLock(name = "shop/printer", key = "#floor")
		String print(int floor);
	}

	static class LaserPrinter implements Printer {
		@Override
		public String print(int floor) {
			return CurrentLock.lease().name();
		}
	}

	@Test
	void annotationOfAnInterfaceApplies() {
		runner(SERVER.url()).withBean(LaserPrinter.class)
				.run(context -> assertThat(context.getBean(Printer.class).print(2)).isEqualTo("shop/printer/2"));
	}

	@Test
	void annotationAppliesToAGeneratedImplementation() {
		Object generated = Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {Printer.class},
				(_, method, arguments) -> method.invoke(new LaserPrinter(), arguments));

		runner(SERVER.url()).withBean(Printer.class, () -> (Printer) generated)
				.run(context -> assertThat(context.getBean(Printer.class).print(3)).isEqualTo("shop/printer/3"));
	}

	@EnableAsync
	static class Mailer {
		@Async
		@WithLock(name = "shop/mail")
		void send(CompletableFuture<String> lockName) {
			lockName.completeAsync(() -> CurrentLock.lease().name(), Runnable::run);
		}
	}

	@Test
	void asyncMethodLocksInItsOwnThread() {
		CompletableFuture<String> lockName = new CompletableFuture<>();

		runner(SERVER.url()).withBean(Mailer.class).run(context -> {
			context.getBean(Mailer.class).send(lockName);
			assertThat(lockName.get()).isEqualTo("shop/mail");
		});
	}

	@EnableAutoConfiguration
	@Import(Shop.class)
	static class WithoutTransactions {
		static void main(String[] arguments) {
			try (ConfigurableApplicationContext context = SpringApplication.run(WithoutTransactions.class, arguments)) {
				System.out.println("locked " + context.getBean(Shop.class).stock());
			}
		}
	}

	/** A filtering class loader would hide spring-tx only from the conditions, and not from the starter's classes. */
	@Test
	@Tag("slow")
	void applicationWithoutSpringTxStartsAndLocks() throws Exception {
		String classPath = Stream.of(System.getProperty("java.class.path").split(File.pathSeparator))
				.filter(entry -> !entry.contains("spring-tx") && !entry.contains("jdbc"))
				.collect(Collectors.joining(File.pathSeparator));
		String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();

		Process child = new ProcessBuilder(java, "-XX:TieredStopAtLevel=1", "-cp", classPath,
				WithoutTransactions.class.getName(), "--shop.prefix=store", "--doubledutch.client.servers=" + SERVER.url())
				.redirectErrorStream(true)
				.start();

		assertThat(child.inputReader().readAllAsString()).contains("locked shop/stock");
	}
}
