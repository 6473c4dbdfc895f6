import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.jdbc.autoconfigure.DataSourceAutoConfiguration;
import org.springframework.context.annotation.Import;

/** The web application around the Spring example. */
@SpringBootConfiguration
@EnableAutoConfiguration(exclude = DataSourceAutoConfiguration.class)
@Import({Jobs.class, Reports.class, Outbox.class, Connections.class, Listener.class})
public class Main {
	public static void main(String[] arguments) {
		SpringApplication.run(Main.class, arguments);
	}
}
