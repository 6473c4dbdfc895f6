package io.github.doubledutch.ddtest;

import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;

/**
 * A JUnit extension that starts a {@link TestServer} for each test with a parameter of that type.
 */
public final class WithServer implements ParameterResolver, AfterEachCallback {
	private static final Namespace NAMESPACE = Namespace.create(WithServer.class);

	@Override
	public boolean supportsParameter(ParameterContext parameter, ExtensionContext test) {
		return parameter.getParameter().getType() == TestServer.class;
	}

	@Override
	public TestServer resolveParameter(ParameterContext parameter, ExtensionContext test) {
		TestServer server = TestServer.start();
		test.getStore(NAMESPACE).put(TestServer.class, server);
		return server;
	}

	@Override
	public void afterEach(ExtensionContext test) {
		TestServer server = test.getStore(NAMESPACE).remove(TestServer.class, TestServer.class);
		if (server != null) server.close();
	}
}
