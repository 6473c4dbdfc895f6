package io.github.doubledutch.ddtest;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/** Says which requests something shall happen to. Choose what by one of the methods. */
public final class Plan {
	private final List<Fault> active;
	private final Call call;
	private final String name;
	private final boolean once;

	Plan(List<Fault> active, Call call, String name, boolean once) {
		this.active = active;
		this.call = call;
		this.name = name;
		this.once = once;
	}

	private Fault inject(Fault.Action action) {
		Fault fault = new Fault(active, call, name, once, action);
		active.add(fault);
		return fault;
	}

	/** Cuts the connection before the server has seen the request. The client cannot know whether it was executed; it was not. */
	public Fault lose() {
		return inject((exchange, triggered) -> triggered.run());
	}

	/** Lets the server execute the request, and cuts the connection instead of answering. The client cannot know whether it was executed; it was. */
	public Fault loseAnswer() {
		return inject((exchange, triggered) -> {
			exchange.execute();
			triggered.run();
		});
	}

	/** Loses the request without a sign: the connection stays, and nothing comes until the client gives up. */
	public Fault swallow() {
		return inject((exchange, triggered) -> {
			triggered.run();
			new CountDownLatch(1).await();
		});
	}

	/** Loses the answer without a sign: the connection stays, and nothing comes until the client gives up. */
	public Fault swallowAnswer() {
		return inject((exchange, triggered) -> {
			exchange.execute();
			triggered.run();
			new CountDownLatch(1).await();
		});
	}

	/** Lets the server execute the request, and holds the answer back for a while. */
	public Fault delay(Duration time) {
		return inject((exchange, triggered) -> {
			var response = exchange.execute();
			triggered.run();
			Thread.sleep(time.toMillis());
			exchange.respond(response);
		});
	}

	/** Lets the request arrive later. */
	public Fault late(Duration time) {
		return inject((exchange, triggered) -> {
			Thread.sleep(time.toMillis());
			var response = exchange.execute();
			triggered.run();
			exchange.respond(response);
		});
	}

	/** Lets the request arrive twice, as from a proxy that tries again. The client gets the second answer. */
	public Fault twice() {
		return inject((exchange, triggered) -> {
			exchange.execute();
			var response = exchange.execute();
			triggered.run();
			exchange.respond(response);
		});
	}

	/** Answers the request as usual, and lets a copy of it arrive later. Nobody gets the answer to the copy. */
	public Fault echo(Duration time) {
		return inject((exchange, triggered) -> {
			var response = exchange.execute();
			triggered.run();
			exchange.respond(response);
			CompletableFuture.delayedExecutor(time.toMillis(), TimeUnit.MILLISECONDS).execute(() -> {
				try {
					exchange.execute();
				} catch (IOException | InterruptedException e) {
					throw new IllegalStateException(e); // the server has ended
				}
			});
		});
	}

	/** Answers with a problem of this status and code, such as 503 and {@code unavailable}, without asking the server. */
	public Fault refuse(int status, String code) {
		String problem = "{\"type\":\"urn:doubledutch:problem:%s\",\"title\":\"%s\",\"status\":%d,\"code\":\"%s\",\"detail\":\"ddtest refuses it.\"}";
		return inject((exchange, triggered) -> {
			triggered.run();
			exchange.respond(status, String.format(problem, code, code, status, code));
		});
	}
}
