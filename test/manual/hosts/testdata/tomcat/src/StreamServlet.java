import jakarta.servlet.annotation.WebServlet;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.locks.LockSupport;

/** Responds until the caller disconnects. */
@WebServlet("/stream")
public class StreamServlet extends HttpServlet {
	@Override
	protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
		while (true) {
			response.getOutputStream().println("tick");
			response.flushBuffer();
			LockSupport.parkNanos(Duration.ofMillis(200).toNanos());
		}
	}
}
