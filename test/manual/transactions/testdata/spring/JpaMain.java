import jpa.JpaApplication;
import jpa.JpaCounterService;

/** Like {@link Main}, for the example with JPA. */
public class JpaMain {
	public static void main(String[] args) {
		LineProtocol.serve(JpaApplication.class, context -> context.getBean(JpaCounterService.class)::increment);
	}
}
