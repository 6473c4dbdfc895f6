import io.github.doubledutch.DoubleDutch
import io.github.doubledutch.HeldException
import io.github.doubledutch.Lease
import io.github.doubledutch.LeaseLostException
import io.github.doubledutch.LockRequest
import io.github.doubledutch.ddtest.Call
import io.github.doubledutch.ddtest.TestServer
import java.io.IOException
import java.time.Duration
import java.util.concurrent.CompletableFuture
import java.util.concurrent.ExecutionException
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.future.await
import kotlinx.coroutines.future.future
import kotlinx.coroutines.withContext
import org.junit.jupiter.api.AfterEach
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertInstanceOf
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import org.junit.jupiter.api.assertThrows
import reactor.core.publisher.Mono

/** What every recipe must do. Its work notices a stop at once, but ends only with [outcome]. */
@Timeout(120)
abstract class RecipeContract {
	private val server = TestServer.start()
	private val dd = DoubleDutch.builder(server.url()).ttl(Duration.ofHours(1)).build()

	protected val started = CompletableFuture<Lease>()
	protected val toldToStop = CompletableFuture<Unit>()
	protected val outcome = CompletableFuture<String>()

	/** Starts the work under the lock. Cancelling the future cancels the coroutine or the subscription. */
	protected abstract fun start(request: LockRequest): CompletableFuture<*>

	@AfterEach
	fun stop() {
		dd.close()
		server.close()
	}

	private fun errorOf(result: CompletableFuture<*>) = assertThrows<ExecutionException> { result.get() }.cause

	@Test
	fun resultFollowsTheRelease() {
		outcome.complete("shipped")

		assertEquals("shipped", start(dd.request("orders")).get())
		assertFalse(dd.show("orders").held())
	}

	@Test
	fun failureFollowsTheRelease() {
		outcome.completeExceptionally(IOException("no disk"))

		assertInstanceOf(IOException::class.java, errorOf(start(dd.request("orders"))))
		assertFalse(dd.show("orders").held())
	}

	@Test
	fun failedAcquireStartsNoWork() {
		server.take("orders")

		assertInstanceOf(HeldException::class.java, errorOf(start(dd.request("orders").waitAtMost(Duration.ZERO))))
		assertFalse(started.isDone)
	}

	@Test
	fun cancellationLeavesTheQueue() {
		server.take("orders")
		val result = start(dd.request("orders"))
		server.awaitWaiters("orders", 1)
		val release = server.next(Call.RELEASE).delay(Duration.ZERO)

		result.cancel(true)

		release.await()
		assertFalse(started.isDone)
	}

	@Test
	fun cancellationReachesTheWorkWhichKeepsTheLockUntilItEnds() {
		val result = start(dd.request("orders"))
		val lease = started.get()

		result.cancel(true)

		toldToStop.get()
		assertTrue(dd.tryLock("orders", Duration.ofMillis(300)).isEmpty && lease.isHeld)
		outcome.complete("half done")
		dd.lock("orders").close()
	}

	@Test
	fun lossReachesTheWorkAndFailsTheCallWhenTheWorkEnds() {
		val result = start(dd.request("orders"))
		val lease = started.get()

		server.breakHold("orders", "stuck")
		assertThrows<LeaseLostException> { lease.renew(Duration.ofHours(1)) }

		toldToStop.get()
		assertFalse(result.isDone)
		outcome.complete("half done")
		assertInstanceOf(LeaseLostException::class.java, errorOf(result))
	}
}

class KotlinRecipeTest : RecipeContract() {
	override fun start(request: LockRequest) = CoroutineScope(Dispatchers.Default).future {
		request.withLock { lease ->
			started.complete(lease)
			try {
				outcome.copy().await()
			} finally {
				toldToStop.complete(Unit)
				withContext(NonCancellable) { outcome.await() }
			}
		}
	}
}

class ReactorRecipeTest : RecipeContract() {
	override fun start(request: LockRequest): CompletableFuture<*> = Locks.withLock(request) { lease, stop ->
		stop.doOnTerminate { toldToStop.complete(Unit) }.subscribe()
		started.complete(lease)
		Mono.fromFuture(outcome)
	}.toFuture()
}
