import org.springframework.context.annotation.DependsOn;
import org.springframework.context.event.EventListener;

/** Receives the job's events. It is created after the job's bean, and slowly, as in a large application. */
@DependsOn("reportJob")
public class Listener {
	Listener(Reports reports) throws InterruptedException {
		reports.awaitEarlyEvent();
	}

	@EventListener
	void on(Reports.Started event) {
		event.isReceived().set(true);
	}
}
