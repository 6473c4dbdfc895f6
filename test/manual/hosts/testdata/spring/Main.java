import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.jdbc.autoconfigure.DataSourceAutoConfiguration;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Profile;

/** The web application around the Spring example. */
@SpringBootConfiguration
@EnableAutoConfiguration(exclude = DataSourceAutoConfiguration.class)
@Import({OwnLifecycle.class, Reports.class, Outbox.class, Connections.class, StreamController.class})
public class Main {
	@Profile("default")
	@Import({Jobs.class, Listener.class})
	static class WithJobBeans {}

	public static void main(String[] arguments) {
		SpringApplication.run(Main.class, arguments);
	}
}
