package io.github.doubledutch.springboot;

import io.github.doubledutch.Work;

/** Surrounds each attempt of a scheduled job. It keeps Micrometer out of {@link JobBean}. */
interface AttemptObserver {
	AttemptObserver NONE = (_, attempt) -> attempt.run();

	/** Runs the attempt in the calling thread, and throws what it throws. */
	void observe(String beanName, Work.Plain<Exception> attempt) throws Exception;
}
