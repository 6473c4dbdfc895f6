import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** Responds until the caller disconnects. */
@RestController
public class StreamController {
	@GetMapping("/stream")
	void stream(HttpServletResponse response) throws IOException, InterruptedException {
		while (true) {
			response.getOutputStream().println("tick");
			response.flushBuffer();
			Thread.sleep(200);
		}
	}
}
