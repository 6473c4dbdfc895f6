package io.github.doubledutch;

import static io.github.doubledutch.SharedServer.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** The timer's queue and its thread, which here exits as soon as it is idle. */
class TimerTest {
	private final List<String> calls = new CopyOnWriteArrayList<>();
	private final Timer timer = new Timer(this::newThread, 0);
	private volatile Thread thread;
	private boolean isOutOfThreads;

	private Thread newThread(Runnable work) {
		if (isOutOfThreads) throw new OutOfMemoryError("unable to create native thread");
		thread = new Thread(work);
		thread.setDaemon(true);
		return thread;
	}

	private void awaitDueTasks() throws InterruptedException {
		CountDownLatch hasRun = new CountDownLatch(1);
		timer.schedule(0, hasRun::countDown);
		await(hasRun);
	}

	@Test
	void earlierTaskWakesTheThread() throws Exception {
		timer.schedule(TimeUnit.DAYS.toNanos(1), () -> calls.add("tomorrow"));
		await("the thread sleeps", () -> thread.getState() == Thread.State.TIMED_WAITING);

		awaitDueTasks();
		assertEquals(List.of(), calls);
	}

	@Test
	void threadExitsAfterItsLastTaskIsCancelled() throws Exception {
		timer.schedule(TimeUnit.DAYS.toNanos(1), () -> {}).cancel();
		awaitDueTasks();
		await("the thread exits", () -> !thread.isAlive());
	}

	@Test
	void taskThatArrivesWhileTheThreadExitsIsRun() throws Exception {
		for (int i = 0; i < 200; i++) awaitDueTasks();
	}

	@Test
	void onlyATaskThatRanOutOfMemoryIsRepeated() throws Exception {
		timer.schedule(0, () -> {
			calls.add("full heap");
			if (calls.size() == 1) throw new OutOfMemoryError("Java heap space");
		});
		timer.schedule(0, () -> {
			calls.add("broken");
			throw new NoClassDefFoundError();
		});

		awaitDueTasks();
		assertEquals(List.of("full heap", "full heap", "broken"), calls);
	}

	@Test
	void taskWithoutAThreadIsRejected() throws Exception {
		isOutOfThreads = true;
		assertThrows(OutOfMemoryError.class, () -> timer.schedule(0, () -> calls.add("rejected")));

		isOutOfThreads = false;
		awaitDueTasks();
		assertEquals(List.of(), calls);
	}
}
