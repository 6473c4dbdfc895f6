import io.github.doubledutch.DoubleDutch;
import java.io.PrintStream;
import java.util.List;
import java.util.Scanner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;

/**
 * Calls the example as a bean of Spring Boot, by the line protocol that doc.go describes. With the
 * argument "wrong-order", it calls {@link LockInsideTransaction} instead.
 */
@EnableAutoConfiguration
@Import({CounterService.class, LockInsideTransaction.class})
public class Main {
	@Bean
	DoubleDutch doubleDutch() {
		return DoubleDutch.connect();
	}

	public static void main(String[] args) {
		PrintStream replies = System.out;
		System.setOut(System.err); // for Spring's log
		System.setProperty("spring.main.web-application-type", "none");
		ApplicationContext context = SpringApplication.run(Main.class);
		Runnable increment = List.of(args).contains("wrong-order")
				? context.getBean(LockInsideTransaction.class)::increment
				: context.getBean(CounterService.class)::increment;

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
