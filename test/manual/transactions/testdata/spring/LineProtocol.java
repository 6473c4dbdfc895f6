import java.io.PrintStream;
import java.util.Scanner;
import java.util.function.Function;
import org.springframework.boot.SpringApplication;
import org.springframework.context.ApplicationContext;

/** Starts an application, and calls one of its beans by the line protocol that doc.go describes. */
final class LineProtocol {
	private LineProtocol() {}

	static void serve(Class<?> application, Function<ApplicationContext, Runnable> findIncrement) {
		PrintStream replies = System.out;
		System.setOut(System.err); // for Spring's log
		System.setProperty("spring.main.web-application-type", "none");
		Runnable increment = findIncrement.apply(SpringApplication.run(application));

		Scanner requests = new Scanner(System.in);
		while (requests.hasNextLine()) {
			String request = requests.nextLine();
			new Thread(() -> replies.println(respond(increment, request))).start();
		}
		System.exit(0);
	}

	private static String respond(Runnable increment, String request) {
		try {
			increment.run();
			return request;
		} catch (RuntimeException error) {
			error.printStackTrace();
			return request.replace("}", ", \"error\": \"" + error.getClass().getName() + "\"}");
		}
	}
}
