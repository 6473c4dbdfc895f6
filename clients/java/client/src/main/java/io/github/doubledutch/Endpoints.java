package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;
import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Transport;
import io.github.doubledutch.values.Endpoint;
import java.util.OptionalInt;

/** What a client knows about its servers, above all which one to try first. Safe for concurrent use. */
final class Endpoints {
	/** The index of the server to try first. */
	volatile int preferred;
	/** Whether DoubleDutch has responded at least once, so the configuration is known to work. */
	volatile boolean hasMadeContact;

	private final Settings settings;
	private final Transport transport;
	private final Attempts attempts;
	private final ReadySearch readySearch;
	private final ReadinessProbe readinessProbe;

	Endpoints(Settings settings, Transport transport, Clock clock, Attempts attempts) {
		this.settings = settings;
		this.transport = transport;
		this.attempts = attempts;
		readySearch = new ReadySearch(clock);
		readinessProbe = new ReadinessProbe(settings, transport, clock);
	}

	/** Makes the next call start with the server after this one, whose connection has failed. */
	void failOverFrom(Endpoint server) {
		transport.avoidIdleConnections(server);
		preferred = (settings.servers().indexOf(server) + 1) % settings.servers().size();
	}

	Endpoint preferredServer() {
		return settings.servers().get(preferred);
	}

	Endpoint serverAfter(Endpoint server) {
		return settings.servers().get((settings.servers().indexOf(server) + 1) % settings.servers().size());
	}

	/**
	 * Makes the calls move on from a server that the keeper has left. It does not block.
	 *
	 * @param dropsConnections whether the idle connections to that server may be dead
	 */
	void leave(Endpoint server, boolean dropsConnections) {
		if (dropsConnections) transport.dropIdleConnections(server);
		if (preferredServer().equals(server)) preferred = settings.servers().indexOf(serverAfter(server));
	}

	/** Looks for a ready node behind the same address, if the problem says that this node is not. */
	void leaveIfUnready(Endpoint server, Problem problem) {
		if (problem.code().equals("unavailable")) readinessProbe.leaveUnreadyNode(server);
	}

	/** Makes the next call start with a server that is ready. Returns false if there is none. */
	boolean preferReadyServer() throws InterruptedException {
		OptionalInt found = readySearch.share(this::findReady);
		if (found.isPresent()) preferred = found.getAsInt();
		return found.isPresent();
	}

	/** Asks each server for /readyz, and returns the index of the first that is ready. */
	private OptionalInt findReady() throws InterruptedException {
		for (int index = 0; index < settings.servers().size(); index++) {
			Endpoint server = settings.servers().get(index);
			Reply reply = attempts.attempt(server, ReadinessProbe.REQUEST, settings.tryTimeout());
			if (ReadinessProbe.saysReady(reply)) return OptionalInt.of(index);
		}
		return OptionalInt.empty();
	}

	void cancelProbes() {
		readinessProbe.cancel();
	}
}
