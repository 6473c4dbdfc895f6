<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
	<modelVersion>4.0.0</modelVersion>
	<parent>
		<groupId>io.github.doubledutch-lock</groupId>
		<artifactId>doubledutch-parent</artifactId>
		<version>0.3.0</version>
	</parent>
	<artifactId>doubledutch-ddtest</artifactId>
	<name>DoubleDutch ddtest</name>
	<description>Runs a real DoubleDutch server in a JUnit test and injects faults such as lost leases</description>
	<dependencies>
		<dependency>
			<groupId>io.github.doubledutch-lock</groupId>
			<artifactId>doubledutch-client</artifactId>
			<version>${project.version}</version>
		</dependency>
		<dependency>
			<groupId>org.junit.jupiter</groupId>
			<artifactId>junit-jupiter-api</artifactId>
			<version>${junit.version}</version>
			<scope>provided</scope>
		</dependency>
	</dependencies>
</project>
