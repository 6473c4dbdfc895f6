package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.time.LocalDate;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;

/** Run-once tasks and schedules. */
class TaskTest extends SharedServer {
	private final DoubleDutch dd = connect();

	@Test
	void oneClientRunsTheWorkAndAllGetTheResult() throws Exception {
		CountDownLatch proceed = new CountDownLatch(1);
		Map<String, Object> result = Map.of("version", 42L, "tables", List.of("a", "b"));
		CompletableFuture<Done> first = dd.task("migrate").onceAsync(claim -> {
			claim.progress("1 of 2");
			proceed.await();
			claim.check();
			return result;
		});
		await("the task reports progress", () -> RawHttp.get(server.url() + "/v1/tasks/migrate").contains("1 of 2"));
		assertThrows(TaskBusyException.class, () -> dd.task("migrate").waitAtMost(Duration.ZERO).once(() -> {}));
		CompletableFuture<Done> second = CompletableFuture.supplyAsync(() -> connect().once("migrate", claim -> "never"));
		proceed.countDown();
		assertTrue(resultOf(first).mine());
		assertFalse(resultOf(second).mine());
		assertEquals(List.of(result, result), List.of(resultOf(first).result(), resultOf(second).result()));
	}

	@Test
	void failedWorkIsRetriedUpToMaxAttempts() throws Exception {
		TaskRequest task = dd.task("flaky").maxAttempts(2);
		assertEquals("no", assertThrows(IOException.class, () -> task.once(() -> {
			throw new IOException("no");
		})).getMessage());
		Work<IllegalStateException> work = claim -> {
			assertEquals(2, claim.attempt());
			throw new IllegalStateException("again\n\u0000\u0085");
		};
		assertThrows(IllegalStateException.class, () -> task.once(work));
		TaskFailedException failed = assertThrows(TaskFailedException.class, () -> task.once(() -> {}));
		assertTrue(failed.error().contains("again"), failed.error());
	}

	@Test
	void atMostOnceTaskIsRetriedOnlyAfterNotDoneException() {
		TaskRequest task = dd.task("payment").atMostOnce();
		assertThrows(NotDoneException.class, () -> task.once(() -> {
			throw new NotDoneException("the bank is closed");
		}));
		assertThrows(IllegalStateException.class, () -> task.once(() -> {
			throw new IllegalStateException("the line went dead");
		}));
		assertThrows(TaskUnknownException.class, () -> task.once(() -> {}));
		assertTrue(RawHttp.get(server.url() + "/v1/tasks/payment").contains("IllegalStateException: the line went dead"));
	}

	@Test
	void lostClaimThrowsAndAllowsARetry() {
		assertThrows(LeaseLostException.class, () -> dd.once("lost", claim -> {
			server.expireTask("lost");
			return "too late";
		}));
		assertEquals("in time", dd.once("lost", claim -> "in time").result());
	}

	@Test
	void unstorableResultStillCompletesTheTask() {
		assertThrows(ResultNotKeptException.class, () -> dd.once("object", claim -> new Object()));
		assertThrows(ResultNotKeptException.class, () -> dd.once("long", claim -> "ä".repeat(9000)));
		assertNull(dd.once("long", claim -> "never").result());
	}

	@Test
	void resultKeepsControlCharacters() {
		String odd = "\u007f\u0085";
		assertEquals(odd, dd.once("odd", claim -> odd).result());
		assertEquals(odd, dd.once("odd", claim -> "never").result());
	}

	@Test
	void scheduledTaskRunsOncePerPeriodAndSkipsOldRuns() {
		TaskRequest hourly = dd.task("hourly").every(Duration.ofHours(1));
		assertTrue(hourly.once(claim -> claim.slot().toString()).mine());
		assertFalse(hourly.once(() -> {}).mine());
		String halfAYearAgo = "0 0 1 " + LocalDate.now().minusMonths(6).getMonthValue() + " *";
		Done missed = dd.task("yearly").cron(halfAYearAgo, ZoneId.of("Europe/Zurich")).once(claim -> "never");
		assertTrue(!missed.mine() && missed.leftOut().startsWith("not run: "), missed.toString());
		Done forgotten = dd.task("forgotten").cron(halfAYearAgo, ZoneId.of("Europe/Zurich")).keep(Duration.ofSeconds(1))
				.once(claim -> "ran");
		assertTrue(forgotten.mine());

		TaskRequest unscheduled = dd.task("x").startWithin(Duration.ofHours(1));
		assertEquals("startWithin requires a schedule; call every or cron",
				assertThrows(IllegalArgumentException.class, () -> unscheduled.once(() -> {})).getMessage());
	}

	@Test
	void onlyTheServerDecidesToSkipARun() {
		FakeNetwork network = new FakeNetwork();
		network.server = (server, sent) -> FakeNetwork.json(200, 0, Map.of(
				"status", "claimed", "key", sent.body().get("key"), "attempt", 1, "ttl", 30, "expires_in", 30,
				"since", "2030-01-01T09:00:00Z", "slot", Map.of("start", "2030-01-01T02:00:00Z")));

		Done done = network.client("http://a").build().task("backup").cron("0 2 * * *", ZoneOffset.UTC).once(() -> {});

		assertTrue(done.mine());
		assertEquals(List.of("POST /v1/tasks/backup", "POST /v1/tasks/backup/complete"), network.routes());
	}

	@Test
	void resultThatReadsLikeASkipIsAResult() {
		FakeNetwork network = new FakeNetwork();
		String text = "not run: the run of the mill";
		network.server = (server, sent) -> FakeNetwork.json(200, 0, Map.of("name", "x", "status", "done", "result", text));

		Done done = network.client("http://a").build().once("x", () -> {});

		assertEquals(text, done.result());
		assertEquals("", done.leftOut());
	}

	@Test
	void kotlinsUnitIsNoResult() {
		assertNull(connect().once("kotlin", claim -> kotlin.Unit.INSTANCE).result());
	}
}
