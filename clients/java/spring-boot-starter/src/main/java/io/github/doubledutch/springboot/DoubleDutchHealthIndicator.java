package io.github.doubledutch.springboot;

import io.github.doubledutch.DoubleDutch;
import java.time.Duration;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.boot.health.contributor.AbstractHealthIndicator;
import org.springframework.boot.health.contributor.Health;

/** Reports whether the cluster serves this client, and what each job is doing. */
final class DoubleDutchHealthIndicator extends AbstractHealthIndicator {
	private static final Duration TIMEOUT = Duration.ofSeconds(2);

	private final DoubleDutch dd;
	/** The jobs are looked up at each check, so that a job may depend on the health endpoint. */
	private final ListableBeanFactory beans;

	DoubleDutchHealthIndicator(DoubleDutch dd, ListableBeanFactory beans) {
		super("DoubleDutch health check failed");
		this.dd = dd;
		this.beans = beans;
	}

	@Override
	protected void doHealthCheck(Health.Builder health) {
		Map<String, String> states = new TreeMap<>();
		beans.getBeansOfType(JobBean.class)
				.forEach((name, job) -> states.put(name, job.state().name().toLowerCase(Locale.ROOT)));
		health.withDetail("jobs", states);

		dd.ping(TIMEOUT);
		health.up();
	}
}
