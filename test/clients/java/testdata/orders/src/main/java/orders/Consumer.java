package orders;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Job;
import io.github.doubledutch.Lease;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.annotation.Profile;
import org.springframework.stereotype.Component;

/** Consumes orders while this replica is the leader. It uses the client without the starter. */
@Component
@Profile("consumer")
class Consumer implements SmartLifecycle {
	private static final Logger LOG = LoggerFactory.getLogger(Consumer.class);

	private final DoubleDutch dd;
	/** The last batch lasts until this file exists. */
	private final Path finish;
	private volatile Job job;

	Consumer(DoubleDutch dd, @Value("${consumer.finish}") String finish) {
		this.dd = dd;
		this.finish = Path.of(finish);
	}

	private void consume(Lease lease, CountDownLatch stop) throws InterruptedException {
		LOG.info("consumer: leading");
		stop.await();

		LOG.info("consumer: last batch started");
		while (!Files.exists(finish)) Thread.sleep(10);
		lease.check();
		LOG.info("consumer: last batch finished");
	}

	@Override
	public void start() {
		// With this TTL, only a resignation elects the standby.
		job = dd.candidacy("consumer", "").ttl(Duration.ofHours(1)).lead(this::consume);
	}

	@Override
	public void stop() {
		job.close();
		job = null;
	}

	@Override
	public boolean isRunning() {
		return job != null;
	}

	@Override
	public int getPhase() {
		return DEFAULT_PHASE - 4096;
	}
}
