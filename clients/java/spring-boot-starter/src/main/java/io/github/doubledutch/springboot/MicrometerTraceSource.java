package io.github.doubledutch.springboot;

import io.micrometer.tracing.TraceContext;
import io.micrometer.tracing.Tracer;
import io.micrometer.tracing.propagation.Propagator;
import java.util.Map;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;

/**
 * Reads the current trace from the application's tracer. It looks the tracer up only when all beans exist,
 * because the tracer may depend on a bean that needs the client. Earlier calls are not traced.
 */
final class MicrometerTraceSource implements TraceSource, SmartInitializingSingleton {
	private final ObjectProvider<Tracer> tracers;
	private final ObjectProvider<Propagator> propagators;
	private volatile Tracer tracer = Tracer.NOOP;
	private volatile Propagator propagator = Propagator.NOOP;

	MicrometerTraceSource(ObjectProvider<Tracer> tracers, ObjectProvider<Propagator> propagators) {
		this.tracers = tracers;
		this.propagators = propagators;
	}

	@Override
	public void afterSingletonsInstantiated() {
		tracers.ifUnique(found -> tracer = found);
		propagators.ifUnique(found -> propagator = found);
	}

	@Override
	public void inject(Map<String, String> headers) {
		TraceContext context = tracer.currentTraceContext().context();
		if (context != null) propagator.inject(context, headers, Map::put);
	}
}
