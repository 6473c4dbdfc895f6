import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Job;
import java.time.ZoneOffset;
import java.util.List;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.annotation.Profile;

/** Runs the example's jobs as the manual describes for an application without the starter. */
@Profile("own-lifecycle")
public class OwnLifecycle implements SmartLifecycle {
	private final DoubleDutch dd;
	private final Reports reports;
	private final Outbox outbox;
	private volatile List<Job> jobs = List.of();

	OwnLifecycle(DoubleDutch dd, Reports reports, Outbox outbox) {
		this.dd = dd;
		this.reports = reports;
		this.outbox = outbox;
	}

	@Override
	public void start() {
		jobs = List.of(
				dd.task("shop/report").cron("30 2 * * *", ZoneOffset.UTC).schedule(reports::work),
				dd.lead("shop/outbox", "", outbox::run));
		for (Job job : jobs) Runtime.getRuntime().addShutdownHook(new Thread(job::close));
	}

	@Override
	public void stop() {
		jobs.forEach(Job::close);
		jobs = List.of();
	}

	@Override
	public boolean isRunning() {
		return !jobs.isEmpty();
	}

	@Override
	public int getPhase() {
		return DEFAULT_PHASE - 4096;
	}
}
