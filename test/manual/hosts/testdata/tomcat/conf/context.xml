<?xml version="1.0" encoding="UTF-8"?>
<Context>
	<!-- Tomcat reloads the application when this file appears. -->
	<WatchedResource>WEB-INF/reload</WatchedResource>
</Context>
