import java.io.PrintWriter;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

/** Runs a test class without a build tool. */
final class JUnit {
	private JUnit() {}

	static void runAndExit(Class<?> tests) {
		var request = LauncherDiscoveryRequestBuilder.request()
				.selectors(DiscoverySelectors.selectClass(tests))
				.build();
		var listener = new SummaryGeneratingListener();
		LauncherFactory.create().execute(request, listener);

		var summary = listener.getSummary();
		summary.printFailuresTo(new PrintWriter(System.out, true));
		System.out.println(summary.getTestsSucceededCount() + " tests passed");
		System.exit(summary.getTotalFailureCount() == 0 ? 0 : 1);
	}
}
