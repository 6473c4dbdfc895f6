package io.github.doubledutch.transport;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

/** The clock on a Mac, whose monotonic clock stops during sleep. */
class SystemClockTest {
	private double monotonic = 100;
	private double wall = 1_800_000_000;
	/** How long the JVM pauses after each reading of the wall clock. */
	private double pause;
	private final Clock clock = new SystemClock(() -> monotonic, this::readWall, true);

	private double readWall() {
		double reading = wall;
		pass(pause);
		return reading;
	}

	private void pass(double seconds) {
		monotonic += seconds;
		wall += seconds;
	}

	@Test
	void countsEachSleepOnce() {
		wall += 60;
		assertEquals(160, clock.now());
		pass(1);
		assertEquals(161, clock.now());
		wall += 30;
		assertEquals(191, clock.now());
	}

	@Test
	void wallClockThatIsSetBackNeitherReversesItNorHidesALaterSleep() {
		wall -= 3600;
		assertEquals(100, clock.now());
		wall += 60;
		assertEquals(160, clock.now());
	}

	@Test
	void pauseBetweenTheReadingsIsNoSleep() {
		pause = 5;
		clock.now();
		pause = 0;
		assertEquals(monotonic, clock.now());
	}
}
