import static org.assertj.core.api.Assertions.assertThat;

import io.github.doubledutch.springboot.DoubleDutchAutoConfiguration;
import io.github.doubledutch.springboot.WithLock;
import java.util.List;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.http.ResponseEntity;
import org.springframework.web.context.request.async.DeferredResult;
import org.springframework.web.context.request.async.WebAsyncTask;
import org.springframework.web.servlet.mvc.method.annotation.SseEmitter;
import org.springframework.web.servlet.mvc.method.annotation.StreamingResponseBody;

/** Starts locked methods with the return types of Spring MVC, which the starter knows only by name. */
public class ResponseTypeTests {
	static class Deferred { @WithLock(name = "a") DeferredResult<String> run() { return null; } }
	static class Task { @WithLock(name = "a") WebAsyncTask<String> run() { return null; } }
	static class Events { @WithLock(name = "a") SseEmitter run() { return null; } }
	static class Body { @WithLock(name = "a") StreamingResponseBody run() { return null; } }
	static class BodyInEntity { @WithLock(name = "a") ResponseEntity<StreamingResponseBody> run() { return null; } }
	static class ListInEntity { @WithLock(name = "a") ResponseEntity<List<String>> run() { return null; } }
	static class AnyEntity { @WithLock(name = "a") ResponseEntity<?> run() { return null; } }

	private final ApplicationContextRunner runner =
			new ApplicationContextRunner().withConfiguration(AutoConfigurations.of(DoubleDutchAutoConfiguration.class));

	@ParameterizedTest
	@ValueSource(classes = {Deferred.class, Task.class, Events.class, Body.class, BodyInEntity.class})
	void asynchronousResponseFailsTheStart(Class<?> bean) {
		runner.withBean(bean).run(context -> assertThat(context).getFailure().rootCause()
				.hasMessageContainingAll(".run(", "before its work has ended"));
	}

	@ParameterizedTest
	@ValueSource(classes = {ListInEntity.class, AnyEntity.class})
	void completeResponseIsAccepted(Class<?> bean) {
		runner.withBean(bean).run(context -> assertThat(context).hasNotFailed());
	}

	public static void main(String[] args) {
		JUnit.runAndExit(ResponseTypeTests.class);
	}
}
