package orders;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Lease;
import java.time.Duration;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** A web application whose requests take turns under a lock. */
@SpringBootApplication
public class Orders {
	public static void main(String[] arguments) {
		SpringApplication.run(Orders.class, arguments);
	}

	@Bean
	DoubleDutch doubleDutch() {
		return DoubleDutch.builder().shutdownTtl(Duration.ofSeconds(30)).build();
	}

	@RestController
	static class Numbers {
		private final DoubleDutch dd;
		private volatile int last;

		Numbers(DoubleDutch dd) {
			this.dd = dd;
		}

		/** Returns the next order number. Requests that overlap would get the same one. */
		@PostMapping("/orders")
		int next() throws InterruptedException {
			try (Lease lease = dd.lock("orders")) {
				int number = last + 1;
				Thread.sleep(20);
				lease.check();
				last = number;
				return number;
			}
		}
	}
}
