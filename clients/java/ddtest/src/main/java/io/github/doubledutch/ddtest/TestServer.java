package io.github.doubledutch.ddtest;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Holder;
import io.github.doubledutch.Lease;
import io.github.doubledutch.LockState;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * A real DoubleDutch server for a test, which lets the test decide what goes wrong: a lease that expires while its holder works, an answer that is lost
 * after the request was executed, a server that hangs, a leader that dies.
 *
 * <pre>{@code
 * @ExtendWith(WithServer.class)
 * class ReportTest {
 *     @Test
 *     void stopsWhenTheLockIsLost(TestServer server) {
 *         var report = new Report(DoubleDutch.connect(server.url())).start();
 *         server.expire("reports"); // the lease is over
 *         server.take("reports"); // and somebody else has the lock
 *         ...
 *     }
 * }
 * }</pre>
 *
 * <p>It runs the program {@code doubledutch}, or the one that the variable {@code DOUBLEDUTCH_PROGRAM} names. Any client can use it, also one in another
 * process. For one thread of a test.
 */
public final class TestServer implements AutoCloseable {
	/** Only something that hangs takes so long. */
	static final Duration TIMEOUT = Duration.ofSeconds(30);

	private static final Pattern KEY = Pattern.compile("\"(?:key|session)\"\\s*:\\s*\"(\\w+)\"");
	private static final Pattern LEADER = Pattern.compile("\"leader\"\\s*:\\s*\"n(\\d+)\"");

	private final Path directory;
	private final List<Node> nodes = new ArrayList<>();
	private final List<Fault> faults = new CopyOnWriteArrayList<>();
	/** The keys and sessions by which somebody has asked for something, which no interface tells, by the name of the lock or task; of sets, "". */
	private final Map<String, Set<String>> keys = new ConcurrentHashMap<>();
	private volatile CountDownLatch gate = new CountDownLatch(0);
	private final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
	private final DoubleDutch dd;

	private TestServer(int count) throws IOException {
		directory = Files.createTempDirectory("ddtest");
		Runtime.getRuntime().addShutdownHook(new Thread(this::end));
		List<String> peers = IntStream.range(0, count).mapToObj(i -> "127.0.0.1:" + Node.freePort()).toList();
		String members = String.join(",", IntStream.range(0, count).mapToObj(i -> "n" + i + "=" + peers.get(i)).toList());
		for (int i = 0; i < count; i++) {
			List<String> command = new ArrayList<>(List.of(Node.program(), "serve", "--listen", "127.0.0.1:0", "--data-dir", directory.resolve("n" + i).toString()));
			if (count > 1) command.addAll(List.of("--name", "n" + i, "--cluster-listen", peers.get(i), "--cluster", members));
			nodes.add(new Node(command, directory.resolve("n" + i + ".log"), this::intercept));
		}
		for (Node node : nodes) node.start();
		for (Node node : nodes) node.open();
		dd = DoubleDutch.builder(nodes.stream().map(Node::direct).toArray(String[]::new)).owner("ddtest").build();
		dd.show("ddtest"); // when it answers, it serves
	}

	/** Starts a server, which {@link #close} ends. */
	public static TestServer start() {
		return cluster(1);
	}

	/** Starts a cluster of so many nodes, each with its own address. One of three survives the loss of one. */
	public static TestServer cluster(int nodes) {
		try {
			return new TestServer(nodes);
		} catch (IOException e) {
			throw new UncheckedIOException("ddtest needs the program doubledutch: put it into the PATH, or name it in DOUBLEDUTCH_PROGRAM", e);
		}
	}

	/** Returns the address for clients; of a cluster, all with commas between them. It stays the same when a node is killed and started again. */
	public String url() {
		return String.join(",", nodes.stream().map(Node::url).toList());
	}

	/** Takes each request through the gate, past the faults, to the server and back. */
	private void intercept(Exchange exchange) throws IOException, InterruptedException {
		gate.await();
		recordKeys(exchange);
		if (!exchange.path().endsWith("/events")) {
			for (Fault fault : faults) if (fault.apply(exchange)) return;
		}
		var response = exchange.execute();
		gate.await();
		exchange.respond(response);
	}

	private void recordKeys(Exchange exchange) {
		if (!Call.ACQUIRE.matches(exchange) && !Call.CLAIM.matches(exchange)) return;
		for (Matcher key = KEY.matcher(exchange.body()); key.find();) {
			keys.computeIfAbsent(exchange.name(), name -> ConcurrentHashMap.newKeySet()).add(key.group(1));
		}
	}

	/** Plans something for the next request of this kind. */
	public Plan next(Call call) {
		return new Plan(faults, call, null, true);
	}

	/** Plans something for the next request of this kind whose path names this lock or task. */
	public Plan next(Call call, String name) {
		return new Plan(faults, call, name, true);
	}

	/** Plans something for all requests of this kind, until it is stopped. */
	public Plan every(Call call) {
		return new Plan(faults, call, null, false);
	}

	/** Returns who holds the lock now; nobody if it is free. */
	public List<Holder> holders(String name) {
		return dd.show(name).holders();
	}

	/** Returns when at least so many wait for the lock. */
	public void awaitWaiters(String name, int number) {
		await(number + " wait for " + name, () -> dd.show(name).queueLength() >= number);
	}

	/**
	 * Lets the leases of all present holders of the lock expire, at once: as if they had not been renewed in time. Nobody is told: a holder finds out when
	 * it asks. A holder that took the lock in a session loses the session.
	 */
	public void expire(String name) {
		LockState before = dd.show(name);
		if (!before.held()) throw new AssertionError("expire " + name + ": nobody has it");
		long newest = before.holders().stream().mapToLong(Holder::token).max().orElseThrow();
		await(name + " expires", () -> {
			setMinimumTtl("/v1/locks/", name);
			return dd.show(name).holders().stream().noneMatch(holder -> holder.token() <= newest);
		});
	}

	/** Lets the claim on the task expire, at once. */
	public void expireTask(String name) {
		await("the claim on " + name + " expires", () -> {
			setMinimumTtl("/v1/tasks/", name);
			return !request("GET", "/v1/tasks/" + encode(name), "").contains("\"running\"");
		});
	}

	/** Gives what there is of this name the shortest possible lifetime. */
	private void setMinimumTtl(String collection, String name) {
		for (String pathName : List.of(name, "")) {
			for (String key : keys.getOrDefault(pathName, Set.of())) {
				request("POST", collection + encode(name) + "/renew", "{\"key\":\"" + key + "\",\"ttl\":0.001}");
				request("POST", "/v1/sessions/" + key + "/renew", "{\"ttl\":0.001}");
			}
		}
	}

	/** Ends all present holds of the lock by order of an operator, as {@code doubledutch break} does. */
	public void breakHold(String name, String reason) {
		request("DELETE", "/v1/locks/" + encode(name) + "/holders?owner=ddtest&reason=" + encode(reason), "");
	}

	/** Acquires the lock for somebody else, who holds it until the lease is closed. If others hold it, {@link #expire} them first. */
	public Lease take(String name) {
		return dd.request(name).owner("rival").metadata("taken by ddtest").tryLock().orElseThrow(() -> new AssertionError("take " + name + ": it is not free"));
	}

	/** Lets everything between clients and servers stand still, in both directions, until {@link #resume}. Behind it, time goes on and leases expire. */
	public void hang() {
		gate = new CountDownLatch(1);
	}

	/** Ends {@link #hang}. What was held back arrives. */
	public void resume() {
		gate.countDown();
	}

	/** Ends the process of a node (the first is 0) at once, as {@code kill -9} does. What was acknowledged is on its disk. */
	public void kill(int node) {
		nodes.get(node).kill();
	}

	/** Starts the node again after {@link #kill}, and returns when it serves. */
	public void revive(int node) {
		if (nodes.get(node).isRunning()) return;
		try {
			nodes.get(node).start();
			nodes.get(node).open();
		} catch (IOException e) {
			throw new UncheckedIOException(e);
		}
	}

	/** Kills all nodes and starts them again. Nothing that was acknowledged is lost; connections are. */
	public void restart() {
		for (int i = 0; i < nodes.size(); i++) kill(i);
		for (int i = 0; i < nodes.size(); i++) revive(i);
	}

	/** Kills the leader of a cluster, waits until another node leads, and starts the killed one again. */
	public void failOver() {
		int old = leader();
		kill(old);
		await("another node leads", () -> leader() != old);
		revive(old);
	}

	/** Lets another node lead, without loss of connections, as an orderly restart of the leader begins. */
	public void handOver() {
		int old = leader();
		await("another node leads", () -> {
			request("POST", "/v1/cluster/transfer", "{}");
			return leader() != old;
		});
	}

	private int leader() {
		int[] found = {-1};
		await("a node leads", () -> {
			Matcher leader = LEADER.matcher(request("GET", "/v1/cluster", ""));
			if (leader.find()) found[0] = Integer.parseInt(leader.group(1));
			return found[0] >= 0;
		});
		return found[0];
	}

	/** Sends a request to a node that runs, behind the door where things go wrong. */
	private String request(String method, String path, String body) {
		URI uri = URI.create(nodes.stream().filter(Node::isRunning).findFirst().orElseThrow().direct() + path);
		try {
			HttpRequest.Builder request = HttpRequest.newBuilder(uri).timeout(TIMEOUT).header("Content-Type", "application/json");
			HttpResponse<String> response = http.send(request.method(method, BodyPublishers.ofString(body)).build(), BodyHandlers.ofString());
			return response.body();
		} catch (IOException e) {
			return ""; // it is asked again
		} catch (InterruptedException e) {
			Thread.currentThread().interrupt();
			throw new AssertionError("the test was interrupted", e);
		}
	}

	private static String encode(String text) {
		return URLEncoder.encode(text, StandardCharsets.UTF_8).replace("+", "%20");
	}

	/** Returns when something has come true, and ends the test if it does not. */
	private static void await(String what, BooleanSupplier condition) {
		for (long end = System.nanoTime() + TIMEOUT.toNanos(); !condition.getAsBoolean(); LockSupport.parkNanos(2_000_000)) {
			if (System.nanoTime() > end) throw new AssertionError("it did not happen: " + what);
		}
	}

	private void end() {
		resume();
		nodes.forEach(Node::kill);
	}

	/** Ends the server, and removes what it has kept. */
	@Override
	public void close() {
		dd.close();
		end();
		try (Stream<Path> files = Files.walk(directory)) {
			for (Path file : files.sorted(Comparator.reverseOrder()).toList()) Files.delete(file);
		} catch (IOException e) {
			throw new UncheckedIOException(e);
		}
	}
}
