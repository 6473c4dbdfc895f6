import io.github.doubledutch.DoubleDutch;
import java.io.PrintStream;
import java.util.Scanner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;

/** Calls the example as a bean of Spring Boot, by the line protocol that doc.go describes. */
@EnableAutoConfiguration
@Import(CounterService.class)
public class Main {
	@Bean
	DoubleDutch doubleDutch() {
		return DoubleDutch.connect();
	}

	public static void main(String[] args) {
		PrintStream replies = System.out;
		System.setOut(System.err); // for Spring's log
		System.setProperty("spring.main.web-application-type", "none");
		CounterService service = SpringApplication.run(Main.class).getBean(CounterService.class);

		Scanner requests = new Scanner(System.in);
		while (requests.hasNextLine()) {
			String request = requests.nextLine();
			new Thread(() -> replies.println(respond(service, request))).start();
		}
		System.exit(0);
	}

	private static String respond(CounterService service, String request) {
		try {
			service.increment();
			return request;
		} catch (RuntimeException error) {
			error.printStackTrace();
			return request.replace("}", ", \"error\": \"" + error.getClass().getName() + "\"}");
		}
	}
}
