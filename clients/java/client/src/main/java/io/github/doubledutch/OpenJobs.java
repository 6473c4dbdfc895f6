package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;
import java.util.HashSet;
import java.util.Set;

/** The jobs of one client whose threads have not ended. Safe for concurrent use. */
final class OpenJobs {
	/** The jobs share the log lines about an outage. */
	final ProblemLog outage;
	private final Set<Job> jobs = new HashSet<>();

	OpenJobs(Clock clock) {
		outage = new ProblemLog(clock, "jobs");
	}

	/** Throws if the name is in use: the two jobs would take each other's runs. */
	synchronized void add(Job job) {
		if (jobs.stream().anyMatch(other -> other.name.equals(job.name) && !other.isStopped())) {
			throw new IllegalArgumentException("this client is already running the " + job
					+ "; close that job first, or use another name");
		}
		jobs.add(job);
	}

	synchronized void remove(Job job) {
		jobs.remove(job);

		// Without a job, the client would not learn that the outage has ended.
		if (jobs.isEmpty()) outage.forget();
	}

	/** Stops all jobs and interrupts their attempts, without waiting for them. */
	synchronized void abortAll() {
		jobs.forEach(Job::abort);
	}
}
