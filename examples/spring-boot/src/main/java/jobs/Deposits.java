package jobs;

import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

/** Stands for the requests that each instance serves. They all deposit into the same account. */
@Component
@EnableScheduling
class Deposits {
	private static final Logger LOG = LoggerFactory.getLogger(Deposits.class);

	private final Accounts accounts;

	Deposits(Accounts accounts) {
		this.accounts = accounts;
	}

	@Scheduled(fixedDelayString = "${deposits.interval:5s}")
	void deposit() {
		LOG.info("deposits: the balance is {}", accounts.deposit(1, 1));
	}
}
