package io.github.doubledutch.springboot;

import java.io.IOException;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A server with settings that a {@code TestServer} ignores, such as an API key or a trace collector. */
record ServerProcess(Process process, String url) implements AutoCloseable {
	private static final Pattern ADDRESS = Pattern.compile("http://127\\.0\\.0\\.1:\\d+");

	/** @param variables the server's whole environment */
	static ServerProcess start(Map<String, String> variables) throws IOException {
		String program = System.getenv().getOrDefault("DOUBLEDUTCH_PROGRAM", "doubledutch");
		ProcessBuilder builder = new ProcessBuilder(program, "serve", "--volatile", "--listen", "127.0.0.1:0")
				.redirectError(ProcessBuilder.Redirect.DISCARD);
		builder.environment().clear();
		builder.environment().putAll(variables);

		Process process = builder.start();
		Matcher address = process.inputReader().lines().map(ADDRESS::matcher).filter(Matcher::find).findFirst()
				.orElseThrow(() -> new IOException("the server has exited before it printed its address"));
		return new ServerProcess(process, address.group());
	}

	@Override
	public void close() {
		process.destroyForcibly().onExit().join();
	}
}
