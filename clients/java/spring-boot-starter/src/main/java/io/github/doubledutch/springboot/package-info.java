/**
 * The Spring Boot starter. It creates a client from
 * {@linkplain io.github.doubledutch.springboot.DoubleDutchProperties properties}, runs each
 * {@link io.github.doubledutch.springboot.JobBean} while the application runs, locks the methods with
 * {@link io.github.doubledutch.springboot.WithLock}, and reports health, metrics and traces
 * if the application has the libraries for them.
 */
package io.github.doubledutch.springboot;
