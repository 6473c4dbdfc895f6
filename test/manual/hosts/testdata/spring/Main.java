import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.context.annotation.Import;

/** The application around the Spring example. Only the job's thread keeps its JVM alive. */
@SpringBootConfiguration
@Import({Jobs.class, Reports.class, Connections.class, Listener.class})
public class Main {
	public static void main(String[] arguments) {
		SpringApplication.run(Main.class, arguments);
	}
}
