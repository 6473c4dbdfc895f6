/** The ShedLock adapter. See {@link io.github.doubledutch.shedlock.DoubleDutchLockProvider}. */
package io.github.doubledutch.shedlock;
