// Package java tests the Java client. It runs the client's JUnit tests with Maven on a copy of the
// sources, and then builds and runs the Spring Boot example against the installed artifacts.
package java
