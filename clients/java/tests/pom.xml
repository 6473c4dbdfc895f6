<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
	<modelVersion>4.0.0</modelVersion>
	<parent>
		<groupId>io.github.doubledutch-lock</groupId>
		<artifactId>doubledutch-parent</artifactId>
		<version>0.3.0</version>
	</parent>
	<artifactId>doubledutch-tests</artifactId>
	<name>DoubleDutch tests</name>
	<description>The tests of all modules, in one JVM. Run them with: go test -tags clients ./test/clients/java</description>
	<properties>
		<!-- With fewer than three processors, the JDK avoids the common pool, which hides its starvation. -->
		<argLine>-XX:ActiveProcessorCount=8 -XX:TieredStopAtLevel=1</argLine>
		<!-- A misspelled class or method in -Dtest must not pass. -->
		<failIfNoTests>true</failIfNoTests>
		<surefire.failIfNoSpecifiedTests>true</surefire.failIfNoSpecifiedTests>
	</properties>
	<dependencies>
		<dependency>
			<groupId>io.github.doubledutch-lock</groupId>
			<artifactId>doubledutch-ddtest</artifactId>
			<version>${project.version}</version>
			<scope>test</scope>
		</dependency>
		<dependency>
			<groupId>io.github.doubledutch-lock</groupId>
			<artifactId>doubledutch-shedlock</artifactId>
			<version>${project.version}</version>
			<scope>test</scope>
		</dependency>
		<dependency>
			<groupId>io.github.doubledutch-lock</groupId>
			<artifactId>doubledutch-spring-integration</artifactId>
			<version>${project.version}</version>
			<scope>test</scope>
		</dependency>
		<dependency>
			<groupId>org.junit.jupiter</groupId>
			<artifactId>junit-jupiter</artifactId>
			<version>${junit.version}</version>
			<scope>test</scope>
		</dependency>
		<dependency>
			<groupId>net.javacrumbs.shedlock</groupId>
			<artifactId>shedlock-core</artifactId>
			<version>${shedlock.version}</version>
			<scope>test</scope>
		</dependency>
		<dependency>
			<groupId>net.javacrumbs.shedlock</groupId>
			<artifactId>shedlock-test-support</artifactId>
			<version>6.6.1</version> <!-- no later version is available -->
			<scope>test</scope>
		</dependency>
		<dependency>
			<groupId>org.springframework.integration</groupId>
			<artifactId>spring-integration-core</artifactId>
			<version>${spring-integration.version}</version>
			<scope>test</scope>
		</dependency>
		<dependency>
			<groupId>org.conscrypt</groupId>
			<artifactId>conscrypt-openjdk-uber</artifactId>
			<version>2.9.0</version>
			<scope>test</scope>
		</dependency>
		<dependency>
			<groupId>org.xerial</groupId>
			<artifactId>sqlite-jdbc</artifactId>
			<version>3.55.0.0</version>
			<scope>test</scope>
		</dependency>
	</dependencies>
	<build>
		<plugins>
			<plugin>
				<artifactId>maven-surefire-plugin</artifactId>
				<configuration>
					<environmentVariables>
						<!-- With an invalid address here, a client that names no server fails instead of reaching
						     a real one, and the other clients ignore the credentials in the environment. -->
						<DOUBLEDUTCH_SERVER>invalid://each-test-names-its-server</DOUBLEDUTCH_SERVER>
					</environmentVariables>
				</configuration>
			</plugin>
		</plugins>
	</build>
</project>
