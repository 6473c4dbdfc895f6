import java.io.IOException;
import java.net.URI;

class Reports {
	static void send() throws IOException {
		URI.create(System.getenv("WORK_URL")).toURL().openStream().close();
	}
}
