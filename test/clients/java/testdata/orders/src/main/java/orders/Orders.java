package orders;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Lease;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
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
		return DoubleDutch.connect();
	}

	@RestController
	static class Numbers {
		private final DoubleDutch dd;
		private volatile int last;

		Numbers(DoubleDutch dd) {
			this.dd = dd;
		}

		@PostMapping("/orders")
		void create(HttpServletResponse response) throws IOException, InterruptedException {
			respond(response, nextNumber());
		}

		/** Holds a second lock for as long as it waits for its number. */
		@PostMapping("/batches")
		void createBatch(HttpServletResponse response) throws IOException, InterruptedException {
			int number;
			try (Lease lease = dd.lock("batch")) {
				number = nextNumber();
				lease.check();
			}
			respond(response, number);
		}

		private static void respond(HttpServletResponse response, int number) throws IOException {
			byte[] body = Integer.toString(number).getBytes(StandardCharsets.UTF_8);
			// The graceful shutdown waits for the handler, but not for a response that Tomcat sends later.
			response.setContentLength(body.length);
			response.getOutputStream().write(body);
			response.flushBuffer();
		}

		/** Requests that overlap would get the same number. */
		private int nextNumber() throws InterruptedException {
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
