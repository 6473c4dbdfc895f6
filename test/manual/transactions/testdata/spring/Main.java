import io.github.doubledutch.DoubleDutch;
import java.util.List;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;

/**
 * Calls the example as a bean of Spring Boot. With the argument "wrong-order", it calls
 * {@link LockInsideTransaction} instead.
 */
@EnableAutoConfiguration
@Import({CounterService.class, LockInsideTransaction.class})
public class Main {
	@Bean
	DoubleDutch doubleDutch() {
		return DoubleDutch.connect();
	}

	public static void main(String[] args) {
		LineProtocol.serve(Main.class, context -> List.of(args).contains("wrong-order")
				? context.getBean(LockInsideTransaction.class)::increment
				: context.getBean(CounterService.class)::increment);
	}
}
