/**
 * The Spring Boot starter. It creates a client from
 * {@linkplain io.github.doubledutch.springboot.DoubleDutchProperties properties}, runs each
 * {@link io.github.doubledutch.springboot.JobBean} while the application runs, and reports health, metrics
 * and traces if the application has the libraries for them.
 */
package io.github.doubledutch.springboot;
