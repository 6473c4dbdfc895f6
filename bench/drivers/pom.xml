<?xml version="1.0" encoding="UTF-8"?>
<!-- The Java libraries to compare with. Each has a profile, because their versions of Netty differ. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
	<modelVersion>4.0.0</modelVersion>
	<groupId>io.github.doubledutch</groupId>
	<artifactId>bench-drivers</artifactId>
	<version>0</version>
	<profiles>
		<profile>
			<id>jetcd</id>
			<dependencies>
				<dependency>
					<groupId>io.etcd</groupId>
					<artifactId>jetcd-core</artifactId>
					<version>0.8.7</version>
				</dependency>
			</dependencies>
		</profile>
		<profile>
			<id>redisson</id>
			<dependencies>
				<dependency>
					<groupId>org.redisson</groupId>
					<artifactId>redisson</artifactId>
					<version>4.9.0</version>
				</dependency>
			</dependencies>
		</profile>
	</profiles>
	<build>
		<plugins>
			<plugin>
				<artifactId>maven-dependency-plugin</artifactId>
				<version>3.11.0</version>
			</plugin>
		</plugins>
	</build>
</project>
