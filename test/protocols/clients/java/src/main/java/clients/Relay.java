package clients;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Scanner;
import java.util.UUID;
import java.util.function.Function;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.exceptions.JedisException;
import redis.clients.jedis.params.SetParams;

/** Takes turns by SET NX PX, through Jedis. The lock has a lifetime, and outlives the connection. */
final class Relay {
	private static final int LIFETIME = 5_000;
	private static final int TIMEOUT = 2_000; // of a request to a node, by default
	private static final String DELETE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";
	private static final Scanner ANSWERS = new Scanner(System.in);

	private final List<String> nodes;
	private RedisClient redis;

	private Relay(String[] nodes) {
		this.nodes = new ArrayList<>(List.of(nodes));
		connect();
	}

	public static void main(String[] nodes) throws InterruptedException {
		var relay = new Relay(nodes);
		while (!say("ready").isEmpty()) {
			relay.turn();
		}
	}

	private static String say(String word) {
		System.out.println(word);
		return ANSWERS.hasNextLine() ? ANSWERS.nextLine() : "";
	}

	private void turn() throws InterruptedException {
		var value = UUID.randomUUID().toString();
		long until = System.currentTimeMillis() + LIFETIME - TIMEOUT;
		if (insist(until, r -> r.set("relay", value, new SetParams().nx().px(LIFETIME))) != null) {
			while (say("in").equals("stay") && insist(until, r -> r.get("relay")) != null) {}
			say("out");
		} else {
			Thread.sleep(20); // there is no queue
		}
		insist(until, r -> r.eval(DELETE, List.of("relay"), List.of(value))); // also after a SET whose answer was lost
	}

	private void connect() {
		Collections.rotate(nodes, -1);
		redis = RedisClient.create(nodes.get(0), 6379);
	}

	/** Asks until there is an answer, if need be another node, or until the lock may have ended. */
	private <T> T insist(long until, Function<RedisClient, T> question) {
		while (System.currentTimeMillis() < until) {
			try {
				return question.apply(redis);
			} catch (JedisException e) {
				redis.close();
				connect();
			}
		}
		return null;
	}
}
