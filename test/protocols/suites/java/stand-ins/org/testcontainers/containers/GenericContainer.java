package org.testcontainers.containers;

/** Stands in for a container: the server is there already, on this machine. */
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
