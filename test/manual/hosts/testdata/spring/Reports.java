import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.springframework.context.ApplicationEventPublisher;

/** The job's work. It fails unless all of the application is running from its start to its end. */
public class Reports implements AutoCloseable {
	/** The event that the work publishes. */
	record Started(AtomicBoolean isReceived) {}

	private final ApplicationEventPublisher events;
	private final Connections connections;
	private final CountDownLatch hasPublished = new CountDownLatch(1);
	private volatile boolean isClosed;

	Reports(ApplicationEventPublisher events, Connections connections) {
		this.events = events;
		this.connections = connections;
	}

	public void send() throws IOException, InterruptedException {
		Started event = new Started(new AtomicBoolean());
		events.publishEvent(event);
		hasPublished.countDown();
		if (!event.isReceived().get()) throw new IllegalStateException("the job's event has reached no listener");

		work();
	}

	/** The part of {@link #send} that needs no listener. */
	void work() throws IOException, InterruptedException {
		HttpRequest work = HttpRequest.newBuilder(URI.create(System.getenv("WORK_URL"))).build();
		HttpClient.newHttpClient().send(work, BodyHandlers.discarding());

		if (!connections.isRunning()) throw new IllegalStateException("Spring has stopped a bean that the job uses");
		if (isClosed) throw new IllegalStateException("Spring has closed a bean that the job uses");
	}

	/** Leaves time for a job that has started too early to publish its event. */
	void awaitEarlyEvent() throws InterruptedException {
		hasPublished.await(2, TimeUnit.SECONDS);
	}

	@Override
	public void close() {
		isClosed = true;
	}
}
