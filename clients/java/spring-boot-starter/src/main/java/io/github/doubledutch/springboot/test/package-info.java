/** Runs a Spring Boot test against a real server. It needs the artifact {@code doubledutch-ddtest}. */
package io.github.doubledutch.springboot.test;
