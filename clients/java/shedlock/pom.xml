<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
	<modelVersion>4.0.0</modelVersion>
	<parent>
		<groupId>io.github.doubledutch-lock</groupId>
		<artifactId>doubledutch-parent</artifactId>
		<version>0.3.0</version>
	</parent>
	<artifactId>doubledutch-shedlock</artifactId>
	<name>DoubleDutch for ShedLock</name>
	<description>A LockProvider for ShedLock</description>
	<dependencies>
		<dependency>
			<groupId>io.github.doubledutch-lock</groupId>
			<artifactId>doubledutch-client</artifactId>
			<version>${project.version}</version>
		</dependency>
		<dependency>
			<groupId>net.javacrumbs.shedlock</groupId>
			<artifactId>shedlock-core</artifactId>
			<version>${shedlock.version}</version>
			<scope>provided</scope>
		</dependency>
	</dependencies>
</project>
