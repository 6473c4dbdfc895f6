package io.github.doubledutch;

import io.github.doubledutch.values.Addresses;
import io.github.doubledutch.values.Endpoint;
import io.github.doubledutch.values.Names;
import io.github.doubledutch.wire.JsonObject;
import io.github.doubledutch.wire.Proxies;
import io.github.doubledutch.wire.Request;
import io.github.doubledutch.wire.HttpTransport;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;

/**
 * The client of DoubleDutch, the lock service. Make one and keep it: it is safe for concurrent use.
 *
 * <pre>{@code
 * DoubleDutch dd = DoubleDutch.connect("http://127.0.0.1:7333");
 * try (Lease lease = dd.lock("nightly")) {
 *     write(report, lease.token());
 * }
 * }</pre>
 *
 * <p>No method throws a checked exception; {@link DoubleDutchException} is the base of all others. An interrupt ends whatever a method waits for, with an
 * {@link InterruptedCallException}, and the interrupt status stays set. What gives something back comes to its end all the same.
 *
 * <p>A request whose answer was lost is repeated, at another server if need be, and has the effect of one. A wait survives lost connections and restarts
 * of servers with its place in the queue.
 *
 * <p>When the program ends, by the end of {@code main}, {@link System#exit} or a signal, its places in queues are given up, and others can have its locks
 * three seconds later at the latest. Earlier would be wrong, since Java lets threads go on until the very end. After a crash, they last for their ttl.
 */
public final class DoubleDutch implements AutoCloseable {
	private final ClientContext context;
	private final Map<String, ClusterLock.LocalState> locals = new ConcurrentHashMap<>();

	private DoubleDutch(ClientContext context) {
		this.context = context;
	}

	/**
	 * Returns a client for the servers of one cluster; an address may also be a list with commas. Without any, the variable {@code DOUBLEDUTCH_SERVER}
	 * counts, and else a server on this machine. Nothing is sent yet.
	 *
	 * @throws IllegalArgumentException if an address, or something in the environment, cannot be read
	 */
	public static DoubleDutch connect(String... servers) {
		return builder(servers).build();
	}

	/** Begins to say how the client shall behave. */
	public static Builder builder(String... servers) {
		return new Builder(servers);
	}

	/** Makes a key for {@link LockRequest#key}: a secret. Keep it where the next program finds it. */
	public static String newKey() {
		return Names.newKey();
	}

	/**
	 * Acquires a lock, or all of several at once, and waits for it as long as it takes. The lease is renewed until it is closed.
	 *
	 * @throws UnavailableException if no server answers
	 */
	public Lease lock(String name, String... others) {
		return request(name, others).lock();
	}

	/** Acquires a lock if that is possible at once. It waits neither for others nor for a server that is not there. */
	public Optional<Lease> tryLock(String name) {
		return request(name).tryLock();
	}

	/** Waits for a lock for so long at most. The result is empty if others have it then. */
	public Optional<Lease> tryLock(String name, Duration time) {
		return request(name).tryLock(time);
	}

	/** Acquires a lock in the background. Whoever cancels the result gives up the place in the queue. */
	public CompletableFuture<Lease> lockAsync(String name) {
		return request(name).lockAsync();
	}

	/** Begins to say what is wanted: shared, one of many permits, with another ttl, and so on. */
	public LockRequest request(String name, String... others) {
		return new LockRequest(context, null, name, others);
	}

	/**
	 * Returns a lock of the cluster as one of Java's. The thread that holds it can take it again. It is the same lock for all who ask this client for the
	 * name.
	 */
	public ClusterLock asLock(String name) {
		return asLock(name, Seconds.duration(context.settings().ttl()));
	}

	/** The same with a {@code ttl} of its own, which counts when it is taken through this object. */
	public ClusterLock asLock(String name, Duration ttl) {
		return new ClusterLock(this, locals, Names.check(name), ttl);
	}

	/** Opens a session: one lease for many locks. */
	public Session session() {
		return Session.open(context, null);
	}

	/** The same with a lifetime of its own. */
	public Session session(Duration ttl) {
		return Session.open(context, ttl);
	}

	/** Has something done once by all who call this with the same name, on however many machines: see {@link TaskRequest#once(Work)}. */
	public <E extends Exception> Done once(String name, Work<E> work) throws E {
		return task(name).once(work);
	}

	/** The same for work without a result. */
	public <E extends Exception> Done once(String name, Work.Plain<E> work) throws E {
		return task(name).once(work);
	}

	/** Begins to say how often and when something is done. */
	public TaskRequest task(String name) {
		return new TaskRequest(context, name);
	}

	/**
	 * Waits, however long it takes and whatever fails meanwhile, until it leads, and returns the lease of the office. Close it to resign. A leader that falls
	 * silent is replaced after ten seconds.
	 *
	 * @param value what others want to know of a leader, such as its address
	 */
	public Lease campaign(String election, String value) {
		return request(election).ttl(Duration.ofSeconds(10)).metadata(value).patience(Double.POSITIVE_INFINITY).lock();
	}

	/** Returns who leads; its metadata is the value that it campaigned with. */
	public Optional<Holder> leader(String election) {
		return show(election).holders().stream().findFirst();
	}

	/** Tells who holds a lock, and who waits for it. A lock that nobody uses is free, and no error. */
	public LockState show(String name) {
		return LockState.of(query(Request.get("/v1/locks/" + Names.segment(name))));
	}

	/** Follows what happens from now on in all locks and tasks whose names begin with the prefix. */
	public Events events(String prefix) {
		return new Events(context, "/v1/events" + (prefix.isEmpty() ? "" : "?prefix=" + Names.segment(prefix)));
	}

	/** Returns whether a token is that of the newest grant of a lock, and the lock still held under it. */
	public boolean verify(String name, long token) {
		return query(Request.post("/v1/verify", Map.of("name", Names.check(name), "token", token))).flag("valid");
	}

	/** Gives back what a key stands for, whoever has acquired it: a lock, or a place in a queue. Returns whether there was something. */
	public boolean release(String key) {
		Response response = Background.runUninterruptibly(() -> context.api().call(Acquisition.release(Names.checkKey(key)), context.api().defaultPolicy()));
		if (response.problem() != null && !response.problem().meansLost()) throw RefusedException.of(response.problem());
		return response.problem() == null || response.retried();
	}

	private JsonObject query(Request request) {
		Response response = ClientContext.interruptibly(() -> context.api().call(request, context.api().defaultPolicy()));
		if (response.problem() != null) throw RefusedException.of(response.problem());
		return response.body();
	}

	/** Gives back all that was acquired by this client and not released yet. Spring calls it when the context ends. */
	@Override
	public void close() {
		Stream<CompletableFuture<Object>> all = List.copyOf(context.held()).stream().map(kept -> Background.start(() -> {
			if (kept instanceof AutoCloseable closeable) closeable.close();
			return null;
		}, nothing -> {}));
		CompletableFuture.allOf(all.toArray(CompletableFuture[]::new)).exceptionally(lost -> null).join();
	}

	@Override
	public String toString() {
		return "DoubleDutch at " + String.join(", ", context.settings().servers().stream().map(Endpoint::toString).toList());
	}

	/** The settings of a client. What is left out comes from the environment, as with the command line. */
	public static final class Builder {
		private final String[] addresses;
		private Map<String, String> environment = System.getenv();
		private String apiKey;
		private String owner;
		private double ttl = 30;
		private double patience = 15;
		private double tryTimeout = 3;
		private double margin = Double.NaN;
		private SSLContext sslContext;

		private Builder(String... servers) {
			addresses = servers;
		}

		/** Sets the key of the server. */
		public Builder apiKey(String key) {
			apiKey = Names.apiKey(key);
			return this;
		}

		/** Says who you are, for people who look; otherwise machine and process. */
		public Builder owner(String name) {
			owner = name;
			return this;
		}

		/** Sets how long a hold lasts without renewal; otherwise 30 seconds. If your program dies, others wait so long. */
		public Builder ttl(Duration duration) {
			ttl = Seconds.positive("ttl", duration);
			return this;
		}

		/** Sets how long a call goes on without a useful answer from any server; otherwise 15 seconds. */
		public Builder patience(Duration time) {
			patience = Seconds.positive("patience", time);
			return this;
		}

		/** Sets how long a server may take for an answer before the next is asked; otherwise 3 seconds. */
		public Builder tryTimeout(Duration time) {
			tryTimeout = Seconds.positive("tryTimeout", time);
			return this;
		}

		/** Sets how much earlier than on the server a lease ends here: the time to stop in. Otherwise a twentieth of the ttl, at most half a second. */
		public Builder margin(Duration time) {
			margin = Seconds.of("margin", time);
			return this;
		}

		/** Sets the certificates to trust, and your own. */
		public Builder sslContext(SSLContext context) {
			sslContext = context;
			return this;
		}

		Builder environment(Map<String, String> variables) {
			environment = variables;
			return this;
		}

		/**
		 * Returns the client.
		 *
		 * @throws IllegalArgumentException if an address, or something in the environment, cannot be read
		 */
		public DoubleDutch build() {
			return new DoubleDutch(context());
		}

		ClientContext context() {
			List<Endpoint> servers = Stream.of(addresses).flatMap(text -> Addresses.read(text).stream()).distinct().toList();
			Environment env = new Environment(environment, servers);
			Supplier<String> key = apiKey == null ? env.apiKey() : () -> apiKey;
			Settings settings = new Settings(env.servers, key, owner == null ? env.owner() : owner, ttl, patience, tryTimeout, margin);
			HttpTransport transport = new HttpTransport(tryTimeout, sslContext == null ? env.sslContext() : sslContext, new Proxies(environment));
			return new ClientContext(settings, new ApiClient(settings, transport));
		}
	}
}
