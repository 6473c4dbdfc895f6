package org.testcontainers.containers;

/** Replaces a container: the server is already running on this machine. */
public class GenericContainer<T extends GenericContainer<T>> {
	public GenericContainer(String image) {}

	@SuppressWarnings("unchecked")
	public T withExposedPorts(Integer... ports) {
		return (T) this;
	}

	public void start() {}

	public void stop() {}

	public String getHost() {
		return "127.0.0.1";
	}

	public Integer getFirstMappedPort() {
		return 6379;
	}

	public Integer getMappedPort(int port) {
		return port;
	}
}
