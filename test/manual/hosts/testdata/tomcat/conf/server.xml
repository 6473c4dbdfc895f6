<?xml version="1.0" encoding="UTF-8"?>
<Server port="-1">
	<!-- At SIGTERM, Tomcat waits for its requests. It does so only for a connector without bindOnInit. -->
	<Service name="Catalina" gracefulStopAwaitMillis="3600000">
		<Connector address="127.0.0.1" port="${port}" bindOnInit="false"/>
		<Engine name="Catalina" defaultHost="localhost" backgroundProcessorDelay="1">
			<Host name="localhost" appBase="webapps"/>
		</Engine>
	</Service>
</Server>
