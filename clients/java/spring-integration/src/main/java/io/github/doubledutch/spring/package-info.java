/**
 * The Spring Integration adapter. See {@link io.github.doubledutch.spring.DoubleDutchLockRegistry}.
 */
package io.github.doubledutch.spring;
